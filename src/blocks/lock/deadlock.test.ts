import { expect, test } from 'vitest'
import type { Version } from '../../ports/key-value/version.ts'
import { inVirtualTime } from '../core/testing/in-virtual-time.ts'
import { findCycle } from './deadlock.ts'
import type { Waiter } from './waiter.ts'

/**
 * Parses one lock queue per line. `a: A1 B1/2` means that call 1 of process A holds lock `a`, and that call 2 of
 * process B, nested in its call 1, waits for it. A lock has one permit for each letter of its name.
 */
function queues(drawn: readonly string[], youngest: string): Waiter[] {
  let version = 0
  return drawn.flatMap((line) => {
    const [name = '', calls = ''] = line.split(': ')
    return calls.split(' ').map((owner, at): Waiter => {
      const permits = name.length
      const order = owner === youngest ? 100 : ++version
      const state = at < permits ? 'holds' : 'waits'
      const key = new Uint8Array()
      return { name, owner, by: owner[0]!, state, permits, since: 0, key, version: order as Version }
    })
  })
}

test.for<[string, readonly string[], string, string | undefined]>([
  ['two calls that wait for each other', ['a: A B/1', 'b: B A/1'], 'A/1', 'A/1 B, B/1 A'],
  ['a cycle of three calls', ['a: A C/1', 'b: B A/1', 'c: C B/1'], 'A/1', 'A/1 B, B/1 C, C/1 A'],
  ['one of several nested calls', ['a: A B/2', 'b: B A/1', 'c: C B/1'], 'A/1', 'A/1 B, B/2 A'],
  ['two paths that meet again', ['a: A D/1 D/2', 'b: B A/1', 'c: C A/2', 'd: E B/1 C/1'], 'A/1', undefined],
  ['two calls inside one function', ['a: A/1 A/2', 'b: A'], 'A/2', undefined],
  ['a call nested in the holder', ['a: A A/1/1', 'b: A/1'], 'A/1/1', 'A/1/1 A'],
  ['owners that only share a prefix', ['a: A1 B/1', 'b: B A/1'], 'A/1', undefined],
  ['all holders of a semaphore', ['ss: A B C/1', 'm: C A/1 B/1'], 'C/1', 'C/1 A, C/1 B, A/1 C'],
  ['a semaphore with a holder that runs', ['ss: A B C/1', 'm: C A/1'], 'C/1', undefined],
  ['a holder that waits for one that runs', ['ss: A B C/1', 'm: C A/1', 'n: D B/1'], 'C/1', undefined],
  ['holders that each need a second permit', ['ss: A B A/1 B/1'], 'B/1', 'B/1 A, B/1 B'],
  ['a wait behind a deadlock', ['a: A B/1 C/1', 'b: B A/1', 'c: C'], 'C/1', undefined],
  [
    'a holder in an older deadlock',
    ['ss: A B C/1', 'm: C A/1', 'n: D B/1/1', 'o: B/1 D/1'],
    'C/1',
    undefined,
  ],
])('%s', ([, drawn, from, expected]) => {
  const waiters = queues(drawn, from)
  const cycle = findCycle(waiters, waiters.find(({ owner, state }) => owner === from && state === 'waits')!)
  expect(cycle?.map(({ waiting, blocker }) => `${waiting.owner} ${blocker.owner}`).join(', ')).toBe(expected)
})

test.each([0, 150])('a cycle through a semaphore has one victim, while %i other waiters give up', (count) =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure } = start()
    const gpu = (run: () => unknown) => dure.lock('gpu', run, { permits: 2 })
    const model = (run: () => unknown) => dure.lock('model', run)
    const predict = () => gpu(() => sleep(100).then(() => model(() => 'done')))
    const reload = () => model(() => sleep(200).then(() => gpu(() => 'done')))
    const ends: unknown[] = []
    for (const call of [predict, predict, reload])
      void call()
        .catch(({ code }) => code)
        .then((end) => ends.push(end))
    for (let at = 1; at <= count; at++)
      void Promise.allSettled([
        sleep(at * 100).then(() => start().dure.lock('gpu', () => {}, { permits: 2, waitMs: 50 })),
      ])
    await sleep(14_000)
    expect(ends.sort()).toEqual(['deadlock', 'done', 'done'])
  }),
)

test('holders of a semaphore can start further calls without awaiting them', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure } = start()
    const calls: Promise<number>[] = []
    const crawl = (depth: number): void => {
      const visit = async (): Promise<number> => {
        if (depth < 3) crawl(depth + 1)
        await sleep(8_000)
        return depth
      }
      calls.push(dure.lock('site', visit, { permits: 2 }))
    }
    crawl(0)
    await sleep(30_000)
    expect(await Promise.all(calls)).toEqual([0, 1, 2, 3])
  }))
