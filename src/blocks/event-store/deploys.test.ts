import { expect, test, vi } from 'vitest'
import * as z from 'zod'
import type { Dure } from '../../app/dure.ts'
import { inVirtualTime } from '../core/testing/in-virtual-time.ts'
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

const renaming = (version?: number) => ({
  upcast: {
    'paid@1': (old: object) => ({ ...old, type: 'charged', '@version': version }),
    'charged@1': toCents,
  },
})

test.for([
  [1, 500],
  [2, 5],
])('a renamed event continues with the upcasts of its new type, from version %s', ([version, amount]) =>
  inVirtualTime(async ({ start }) => {
    expect(await accounts(start().dure, renaming(version)).upcast(paid(5))).toEqual({
      type: 'charged',
      amount,
    })
  }),
)

test('a rename to a type with several versions must state its version', () =>
  inVirtualTime(async ({ start }) => {
    await expect(accounts(start().dure, renaming()).upcast(paid(5))).rejects.toMatchObject({
      code: 'unknown-event',
      message: expect.stringContaining("set '@version'"),
    })
  }))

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

test('an async evolve is awaited, and one that returns nothing is refused', () =>
  inVirtualTime(async ({ start }) => {
    const { dure } = start()
    const evolve = (async (sum: number, { amount }: Payment) => sum + amount) as never
    expect(await accounts(dure, { evolve }).decide('a', () => [paid(1), paid(2)])).toBe(3)
    expect((await accounts(dure, { evolve }).get('a')).state).toBe(3)
    const forgetful = accounts(dure, { evolve: () => undefined as never })
    await expect(forgetful.get('a')).rejects.toThrow('returned undefined')
    await expect(forgetful.decide('b', () => [paid(1)])).rejects.toThrow('returned undefined')
    expect((await accounts(dure).get('b')).length).toBe(0)
  }))

test('the state may be undefined if it starts so', () =>
  inVirtualTime(async ({ start }) => {
    const carts = start().dure.eventStore('carts', { initial: undefined, evolve: () => undefined })
    await carts.decide('a', () => [{ type: 'opened' }])
    expect(await carts.get('a')).toMatchObject({ state: undefined, length: 1 })
  }))

test("publishing to an event store's topic is refused", () =>
  inVirtualTime(async ({ start }) => {
    const { dure } = start()
    await accounts(dure).decide('a', () => [paid(1)])
    const topic = dure.topic<Payment>('accounts')
    await expect(topic.publish(paid(1))).rejects.toThrow('append with decide')
    await expect(dure.transact((tx) => tx.publish(topic, paid(1)))).rejects.toThrow('append with decide')
  }))
