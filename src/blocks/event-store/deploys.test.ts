import { expect, test, vi } from 'vitest'
import * as z from 'zod'
import type { Dure } from '../../app/dure.ts'
import { inVirtualTime } from '../core/testing/in-virtual-time.ts'
import { recordingLogger } from '../core/testing/recording-logger.ts'
import type { EventStoreOptions } from './event-store.ts'

interface Payment {
  readonly type: string
  readonly amount: number
}

const accounts = (dure: Dure, options: Partial<EventStoreOptions<number, Payment>> = {}) =>
  dure.eventStore<number, Payment>('accounts', {
    initial: 0,
    evolve: (sum, { amount }) => sum + amount,
    ...options,
  })
const toCents = (old: Record<string, unknown>) => ({ ...old, amount: Number(old.amount) * 100 })
const upcast = { 'paid@1': toCents }
const paid = (amount: number): Payment => ({ type: 'paid', amount })

test('a snapshot from before an upcast is ignored', () =>
  inVirtualTime(async ({ start }) => {
    const { dure } = start()
    const snapshot = { every: 2, version: 1 }
    for (let i = 0; i < 3; i++) await accounts(dure, { snapshot }).decide('a', () => [paid(1)])
    expect((await accounts(dure, { snapshot, upcast }).get('a')).state).toBe(300)
  }))

test.for([
  [undefined, 5, 1],
  [1, 500, 0],
  [2, 5, 0],
])(
  'a renamed event continues with the upcasts of its new type, from version %s',
  ([version, amount, warnings]) =>
    inVirtualTime(async ({ start }) => {
      const logger = { warn: vi.fn(), error: vi.fn() }
      const store = accounts(start({ logger }).dure, {
        upcast: {
          'paid@1': (old) => ({ ...old, type: 'charged', '@version': version }),
          'charged@1': toCents,
        },
      })
      expect(await store.upcast(paid(5))).toEqual({ type: 'charged', amount })
      expect(logger.warn).toHaveBeenCalledTimes(warnings!)
    }),
)

test('renames that form a cycle are refused', () =>
  inVirtualTime(async ({ start }) => {
    const store = accounts(start().dure, {
      upcast: { 'a@1': () => ({ type: 'b', '@version': 1 }), 'b@1': () => ({ type: 'a', '@version': 1 }) },
    })
    await expect(store.upcast({ type: 'a' })).rejects.toThrow('a@1, b@1 form a cycle')
  }))

test.for(['version', 'type'])(
  'an event of a newer %s blocks only its stream, until the new release runs',
  (kind) =>
    inVirtualTime(async ({ start, sleep, eventually }) => {
      const { dure } = start()
      const newer = accounts(start().dure, kind === 'version' ? { upcast } : {})
      const schema = z.object({ type: z.literal('shipped'), amount: z.number() })
      const seen: string[] = []
      const handle = ({ key, data }: { key: string; data: Payment }) => seen.push(`${key} ${data.type}`)
      const onTrouble = vi.fn()
      const old = await accounts(dure, { schema }).subscribe('mail', handle, { onTrouble, attempts: 1 })
      await newer.decide('a', () => [paid(5), { type: 'shipped', amount: 0 }])
      await newer.decide('b', () => [{ type: 'shipped', amount: 0 }])
      await sleep(130_000)
      expect(onTrouble.mock.calls).toMatchObject([[{ kind: 'stuck' }]])
      expect((await dure.health()).workers).toMatchObject([{ state: 'degraded' }])
      await old.close()
      await using _new = await newer.subscribe('mail', handle)
      await eventually(async () => seen, ['b shipped', 'a paid', 'a shipped'])
    }),
)

test.for(['topic', 'event store'])(
  'a dead letter that is corrected through the %s is not upcast again',
  (via) =>
    inVirtualTime(async ({ start, sleep, eventually }) => {
      const { dure } = start()
      const store = accounts(dure, { upcast })
      await (via === 'topic' ? store : accounts(dure)).decide('a', () => [paid(-1)])
      const seen: Payment[] = []
      const handle = ({ data }: { data: Payment }) => {
        if (data.amount < 0) throw new Error('negative')
        seen.push(data)
      }
      await using _mail = await store.subscribe('mail', handle, { attempts: 1 })
      await sleep(2_000)
      const source = via === 'topic' ? dure.topic<Payment>('accounts') : store
      for await (const letter of source.deadLetters('mail')) await letter.replay({ data: paid(100) })
      await eventually(async () => seen, [paid(100)])
    }),
)

test('an async evolve is awaited, and one that returns nothing is reported', () =>
  inVirtualTime(async ({ start }) => {
    const logger = recordingLogger()
    const { dure } = start({ logger })
    const evolve = (async (sum: number, { amount }: Payment) => sum + amount) as never
    expect(await accounts(dure, { evolve }).decide('a', () => [paid(1), paid(2)])).toBe(3)
    expect((await accounts(dure, { evolve }).get('a')).state).toBe(3)
    const forgetful = accounts(dure, { evolve: () => undefined as never })
    expect(await forgetful.get('a')).toEqual({ state: undefined, length: 2 })
    expect(logger.events()).toEqual(['state-undefined'])
  }))

test("publishing to an event store's topic is reported", () =>
  inVirtualTime(async ({ start }) => {
    const logger = recordingLogger()
    const { dure } = start({ logger })
    await accounts(dure).decide('a', () => [paid(1)])
    const topic = dure.topic<Payment>('accounts')
    expect(await topic.publish(paid(1))).toEqual({ cursor: '2' })
    expect(logger.events()).toEqual(['event-without-stream'])
  }))
