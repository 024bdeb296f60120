import { expect, test } from 'vitest'
import { topicNames } from '../../../src/blocks/topic/inspect.ts'
import type { Dure, Event } from '../../../src/entries/index.ts'
import { eventually } from '../waiting.ts'
import { moveSuite } from './move-suite.ts'

export const never = (): Promise<never> => new Promise(() => {})

/** Timeouts, graceful shutdown and removal of topics, which every engine must handle alike. */
export function topicSuite(client: () => Dure): void {
  test('an attempt that has timed out cannot write, and its retry can', async () => {
    const dure = client()
    const [topic, effects] = [dure.topic('slow'), dure.keyspace<string>('slow-effects')]
    let first: Event<unknown> | undefined
    const refusals = Promise.withResolvers<unknown[]>()
    const handle = async (event: Event<unknown>): Promise<void> => {
      first ??= event
      if (event === first) return never()
      const late = [
        dure.transact((tx) => tx.confirm(first!)),
        dure.transact((tx) => tx.put(effects, 'late', 'yes'), { holding: first }),
      ]
      refusals.resolve(await Promise.all(late.map((write) => write.catch((error) => error.code))))
      await dure.transact((tx) => {
        tx.put(effects, 'retry', 'yes')
        tx.confirm(event)
      })
    }
    await topic.publish(1)
    await using _member = await topic.subscribe('g', handle, {
      timeoutMs: 300,
      graceMs: 0,
      backoffMs: 0,
      attempts: 100,
    })
    expect(await refusals.promise).toEqual(['lease-lost', 'lease-lost'])
    await eventually(async () => (await Array.fromAsync(effects.list())).map(({ key }) => key)).toEqual([
      'retry',
    ])
  })

  test('a snooze and a shutdown use no attempt', async () => {
    const topic = client().topic('released')
    const attempts: number[] = []
    const handle = ({ attempt }: Event<unknown>) =>
      attempts.push(attempt) === 1 ? Promise.reject(new Error('busy')) : never()
    await topic.publish(1)
    const first = await topic.subscribe('g', handle, { attempts: 1, onError: () => ({ snoozeMs: 10 }) })
    await eventually(() => attempts).toEqual([1, 1])
    await first.close({ timeoutMs: 20 })
    await using _second = await topic.subscribe('g', ({ attempt }) => attempts.push(attempt))
    await eventually(() => attempts).toEqual([1, 1, 1])
  })

  test('a topic is removed once its groups have no members, and its offsets continue', async () => {
    const dure = client()
    const topic = dure.topic<string>('removed')
    const { cursor } = await topic.publish('a', { idempotencyKey: 'a' })
    await topic.publish('b')
    await (await topic.subscribe('absent', () => {})).close()
    const member = await topic.subscribe('present', () => Promise.reject(new Error('no')), { attempts: 1 })
    await eventually(async () => (await topic.groups())[1]?.deadLetters).toEqual(2)
    await expect(topic.remove()).rejects.toThrow('has members')
    expect(await topic.groups()).toHaveLength(2)
    await member.close()
    expect([await topic.remove(), await topic.remove()]).toEqual([true, false])
    expect(await topicNames(dure.store)).not.toContain('removed')
    await expect(Array.fromAsync(topic.read({ from: cursor, follow: false }))).rejects.toMatchObject({
      code: 'compacted',
    })
    const seen: string[] = []
    await using _again = await topic.subscribe('present', ({ data }) => seen.push(data))
    expect(await topic.publish('c', { idempotencyKey: 'a' })).toEqual({ cursor: '3' })
    await eventually(() => seen).toEqual(['c'])
    expect(await Array.fromAsync(topic.deadLetters('present'))).toEqual([])
  })

  moveSuite(client)
}
