import { expect, test } from 'vitest'
import type { Dure } from '../../../app/dure.ts'
import { inVirtualTime } from '../../core/testing/in-virtual-time.ts'

/** A topic with one key, whose events 1 and 2 are dead letters of the group `g`. */
async function withDeadLetters(dure: Dure, sleep: (ms: number) => Promise<unknown>) {
  const topic = dure.topic<number>('t', { key: () => 'k' })
  await using _failing = await topic.subscribe('g', () => Promise.reject(new Error('bug')), { attempts: 1 })
  for (const data of [1, 2]) await topic.publish(data)
  await sleep(2_000)
  const replayAll = async (): Promise<void> => {
    for await (const letter of topic.deadLetters('g')) await letter.replay()
  }
  return { topic, replayAll }
}

test.for([
  ['snoozed', 0],
  ['running', 5_000],
] as const)('replays go before a later event that is %s, which keeps its retry time', ([, busyMs]) =>
  inVirtualTime(async ({ start, sleep }) => {
    const { topic, replayAll } = await withDeadLetters(start().dure, sleep)
    const seen: number[] = []
    const handle = async ({ data }: { data: number }) => {
      if (data === seen.length + 1) return seen.push(data)
      await sleep(busyMs)
      throw new Error('too early')
    }
    await using _member = await topic.subscribe('g', handle, { onError: () => ({ snoozeMs: 60_000 }) })
    for (const data of [3, 4]) await topic.publish(data)
    await sleep(2_000)
    await replayAll()
    await sleep(20_000)
    expect(seen).toEqual([1, 2])
    await sleep(60_000)
    expect(seen).toEqual([1, 2, 3, 4])
  }),
)

test('pending replays keep their group, and a new member starts with them', () =>
  inVirtualTime(async ({ start, sleep, eventually }) => {
    const { topic, replayAll } = await withDeadLetters(start().dure, sleep)
    await topic.publish(3)
    await replayAll()
    await expect(topic.forget('g')).rejects.toThrow('has pending replays')
    const seen: number[] = []
    const member = await topic.subscribe('g', ({ data }) => seen.push(data))
    await eventually(async () => seen, [1, 2, 3])
    await member.close()
    expect(await topic.forget('g')).toBe(true)
  }))
