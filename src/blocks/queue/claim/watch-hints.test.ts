import { expect, test } from 'vitest'
import { text, utf8 } from '../../../foundation/bytes.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import { hintsFromWatch } from '../../../ports/key-value/watch-hints.ts'
import { inVirtualTime, type Processes } from '../../core/testing/in-virtual-time.ts'

async function subscribe({ start, runtime, sleep }: Processes) {
  const [{ store }, { store: own }] = [start(), start()]
  const received: string[] = []
  const subscription = await hintsFromWatch(own, runtime, prefixRange(utf8('q')), {
    onHint: ({ kind, rows }) =>
      received.push(`${kind} ${rows.length > 2 ? rows.length : rows.map(({ key }) => text(key))}`),
    onEnd: (error) => received.push(`${(error as { code: string }).code}`),
  })
  const put = (key: string) => store.put(utf8(key), utf8(''))
  const after = (delayMs: number) => sleep(delayMs).then(() => received.splice(0))
  const loseRaces = async () => {
    for (let i = 0; i < 5; i++) await put('q').then(() => after(101))
  }
  return { store, own, subscription, put, after, loseRaces }
}

test('a subscriber that keeps losing gets hints only for rows that no other claims', () =>
  inVirtualTime(async (processes) => {
    const { store, put, after, loseRaces } = await subscribe(processes)
    await loseRaces()
    await put('q1')
    await put('q2')
    await store.delete(utf8('q1'))
    expect(await after(101)).toEqual(['claim q2'])
    for (let i = 0; i < 20; i++) await put(`q${i}`)
    expect(await after(101)).toEqual(['scan 16'])
  }))

test('a subscriber that has claimed gets the next hint at once', () =>
  inVirtualTime(async (processes) => {
    const { subscription, put, after, loseRaces } = await subscribe(processes)
    await loseRaces()
    subscription.noticeClaim(true)
    await put('q1')
    expect(await after(0)).toEqual(['claim q1'])
  }))

test('an ended subscription is silent, and a failed watch reports its error', () =>
  inVirtualTime(async (processes) => {
    const [ended, failed] = [await subscribe(processes), await subscribe(processes)]
    ended.subscription.end([])
    await failed.own.close()
    await ended.put('q1')
    expect([await ended.after(101), await failed.after(0)]).toEqual([[], ['closed']])
  }))
