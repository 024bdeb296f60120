import { expect, test } from 'vitest'
import type { HistoryEvent, HistoryValue } from '../../verify/history/event.ts'
import { checkLinked } from './check-linked.ts'
import { links } from './links.ts'

/** A call that starts at `atMs` and takes 10 ms. */
type Step = readonly [atMs: number, f: 'link' | 'write' | 'delete', side?: number, outcome?: 'info']

/** The anomalies of a history on one key that ends as `end`. Each write stores its own start time. */
function anomalies(steps: readonly Step[], end: number | null, preferredSide?: number): string[] {
  const events: HistoryEvent[] = []
  const add = (
    atMs: number,
    f: string,
    value: HistoryValue,
    answer: HistoryValue,
    type: 'ok' | 'info' = 'ok',
  ) => {
    const { length: index } = events
    events.push({ index, process: index, type: 'invoke', f, value, timeNs: atMs * 1e6 })
    events.push({ index: index + 1, process: index, type, f, value: answer, timeNs: (atMs + 10) * 1e6 })
  }
  for (const [atMs, f, side = 0, outcome] of steps)
    if (f === 'link') add(atMs, f, 0, true)
    else add(atMs, f, [side, 'k', atMs], null, outcome)
  add(9_000, 'drain', null, new Map([['k', [end, end]]]))
  const rule = { linkOf: () => 0, clockSkewMs: 250, preferredSideOf: () => preferredSide }
  return checkLinked({ origin: 'dure', events }, rule).anomalies.map(({ name }) => name)
}

const WON = ['earlier-write-won']

test('of two writes further apart than the clock skew, the earlier one must not survive', () => {
  const conflict = (first: Step, second: Step): Step[] => [[0, 'link'], first, second]
  expect(anomalies(conflict([100, 'write', 0], [400, 'write', 1]), 400)).toEqual([])
  expect(anomalies(conflict([100, 'write', 0], [400, 'write', 1]), 100)).toEqual(WON)
  expect(anomalies(conflict([100, 'write', 0], [400, 'delete', 1]), 100)).toEqual(WON)
  expect(anomalies(conflict([100, 'delete', 0], [400, 'write', 1]), null)).toEqual(WON)
  expect(anomalies(conflict([100, 'write', 0], [300, 'write', 1]), 100)).toEqual([])
  expect(anomalies(conflict([100, 'write', 0, 'info'], [400, 'write', 1]), 100)).toEqual([])
  expect(anomalies(conflict([100, 'write', 0], [400, 'write', 1]), 100, 0)).toEqual([])
})

test('a plan that did not run a history knows which of its links prefer a side', () => {
  const verdictOn = (key: number) => {
    const calls: [f: string, value: HistoryValue, answer: HistoryValue][] = [
      ['link', key, true],
      ['write', [0, `${key}`, 1], null],
      ['write', [1, `${key}`, 2], null],
      ['drain', null, new Map([[`${key}`, [1, 1]]])],
    ]
    const events = calls.flatMap(([f, value, answer], at): HistoryEvent[] => [
      { index: 2 * at, process: 0, type: 'invoke', f, value, timeNs: at * 1e9 },
      { index: 2 * at + 1, process: 0, type: 'ok', f, value: answer, timeNs: at * 1e9 + 1 },
    ])
    return links.plan({ workers: 1, prefix: '' }).check({ origin: 'dure', events })
  }
  expect([verdictOn(0), verdictOn(1)]).toMatchObject([{ verdict: 'valid' }, { verdict: 'invalid' }])
})

test('a row from before the link loses to a write after it, also in the preferred cluster', () => {
  const steps: Step[] = [
    [0, 'write', 0],
    [20, 'link'],
    [40, 'write', 1],
  ]
  expect(anomalies(steps, 0, 0)).toEqual(WON)
  expect(
    anomalies(
      [
        [0, 'write', 0],
        [400, 'write', 1],
        [500, 'link'],
      ],
      0,
    ),
  ).toEqual([])
})
