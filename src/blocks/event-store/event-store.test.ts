import { readFileSync } from 'node:fs'
import { expect, test, vi } from 'vitest'
import * as z from 'zod'
import { text } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import { inVirtualTime } from '../core/testing/in-virtual-time.ts'

interface Cart {
  readonly items: number
  readonly isOpen: boolean
}
type CartEvent = { readonly type: 'added'; readonly count: number } | { readonly type: 'closed' }

const evolve = (cart: Cart, event: CartEvent): Cart =>
  event.type === 'added' ? { ...cart, items: cart.items + event.count } : { ...cart, isOpen: false }
const initial: Cart = { items: 0, isOpen: true }
const add =
  (count: number) =>
  (cart: Cart): CartEvent[] => {
    if (!cart.isOpen) throw new Error('the cart is closed')
    return [{ type: 'added', count }]
  }

test('a decision sees all earlier decisions, even with concurrent writers', () =>
  inVirtualTime(async ({ start }) => {
    const stores = [start(), start(), start()].map(({ dure }) =>
      dure.eventStore('carts', { initial, evolve }),
    )
    const seen: number[] = []
    await Promise.all(
      Array.from({ length: 60 }, (_, i) =>
        stores[i % 3]!.decide('cart-9', (cart) => {
          const events = add(1)(cart)
          seen.push(cart.items)
          return events
        }),
      ),
    )
    expect(await stores[0]!.get('cart-9')).toEqual({ state: { items: 60, isOpen: true }, length: 60 })
    const numbers = []
    for await (const { number } of stores[1]!.events('cart-9')) numbers.push(number)
    expect(numbers).toEqual(Array.from({ length: 60 }, (_, i) => i + 1))
    expect(seen.length).toBeGreaterThanOrEqual(60)
  }))

test('the error of a decision is rethrown only if its state was current', () =>
  inVirtualTime(async ({ start }) => {
    const [one, other] = [start(), start()].map(({ dure }) => dure.eventStore('carts', { initial, evolve }))
    await one!.decide('c', add(1))
    await other!.decide('c', (): CartEvent[] => [{ type: 'closed' }])
    // The first client's cache still shows the cart as open. It must detect that the cache is stale.
    await expect(one!.decide('c', add(1))).rejects.toThrow('the cart is closed')
    expect((await one!.get('c')).length).toBe(2)
    expect(await one!.decide('none', () => [])).toEqual(initial)
    expect((await one!.get('none')).length).toBe(0)
  }))

test('an idempotency key deduplicates a decision', () =>
  inVirtualTime(async ({ start }) => {
    const carts = start().dure.eventStore('carts', { initial, evolve })
    for (let i = 0; i < 3; i++) await carts.decide('c', add(5), { idempotencyKey: 'click-1' })
    expect((await carts.get('c')).state.items).toBe(5)
  }))

test('a repeated decision returns the state after it, even if an older state is cached', () =>
  inVirtualTime(async ({ start }) => {
    const [one, other] = [start(), start()].map(({ dure }) => dure.eventStore('carts', { initial, evolve }))
    await one!.decide('c', add(1))
    await other!.decide('c', add(5), { idempotencyKey: 'click-1' })
    expect((await one!.decide('c', add(5), { idempotencyKey: 'click-1' })).items).toBe(6)
  }))

test('a long stream loads from its snapshot, and from its events when the fold has changed', () =>
  inVirtualTime(async ({ start }) => {
    let folded = 0
    const open = (version: number, times = 1) =>
      start().dure.eventStore('carts', {
        initial,
        evolve: (cart: Cart, event: CartEvent) => {
          folded++
          return event.type === 'added'
            ? evolve(cart, { ...event, count: event.count * times })
            : evolve(cart, event)
        },
        snapshot: { every: 10, version },
      })
    const carts = open(1)
    for (let i = 0; i < 25; i++) await carts.decide('c', add(1))
    folded = 0
    expect((await open(1).get('c')).state.items).toBe(25)
    expect(folded).toBe(5)
    expect((await open(2, 2).get('c')).state.items).toBe(50)
    expect(folded).toBe(30)
  }))

test('a state that is too large for a snapshot does not fail the decision', () =>
  inVirtualTime(async ({ start }) => {
    const { dure } = start()
    const texts = dure.eventStore('texts', {
      initial: '',
      evolve: (all: string, more: string) => all + more,
      snapshot: { every: 2, version: 1 },
    })
    const page = 'a'.repeat(300_000)
    for (let i = 0; i < 5; i++) await texts.decide('t', () => [page])
    expect(dure.counts().snapshotsLeftOut).toBe(1)
    const again = start().dure.eventStore('texts', {
      initial: '',
      evolve: (all: string, more: string) => all + more,
      snapshot: { every: 2, version: 1 },
    })
    expect((await again.get('t')).state.length).toBe(5 * page.length)
  }))

test('older events are upcast, and those of a newer program are rejected by name', () =>
  inVirtualTime(async ({ start }) => {
    const old = start().dure.eventStore('carts', {
      initial,
      evolve: (cart: Cart, _: { readonly type: 'added' }) => ({ ...cart, items: cart.items + 1 }),
    })
    await old.decide('c', () => [{ type: 'added' }])
    const schema = z.object({ type: z.literal('added'), count: z.number() })
    const today = start().dure.eventStore('carts', {
      schema,
      initial,
      evolve,
      upcast: { 'added@1': (event) => ({ ...event, count: 1 }) },
    })
    expect(await today.upcast({ type: 'added' })).toEqual({ type: 'added', count: 1 })
    expect((await today.decide('c', () => [{ type: 'added', count: 2 }])).items).toBe(3)
    const refused = { code: 'unknown-event', message: expect.stringContaining('it has version 2') }
    await expect(old.get('c')).rejects.toMatchObject(refused)
    const all: unknown[] = []
    for await (const { data, key } of today.read()) if (all.push([key, data]) === 2) break
    expect(all).toEqual([
      ['c', { type: 'added', count: 1 }],
      ['c', { type: 'added', count: 2 }],
    ])
    await expect(today.decide('c', () => [{ type: 'added' } as never])).rejects.toMatchObject({
      code: 'invalid',
    })
  }))

test('a consumer group receives the events of all streams, each stream in order', () =>
  inVirtualTime(async ({ start, eventually }) => {
    const carts = start().dure.eventStore('carts', { initial, evolve })
    const seen: string[] = []
    await using _mailer = await carts.subscribe('mailer', ({ key, data }) => {
      seen.push(`${key} ${data.type === 'added' ? data.count : 'closed'}`)
    })
    for (const count of [1, 2]) await carts.decide('a', add(count))
    await carts.decide('a', () => [{ type: 'added', count: 3 }, { type: 'closed' }])
    await eventually(async () => seen, ['a 1', 'a 2', 'a 3', 'a closed'])
  }))

test('only one of several writers that expect the same length appends', () =>
  inVirtualTime(async ({ start }) => {
    const stores = [start(), start(), start()].map(({ dure }) =>
      dure.eventStore('carts', { initial, evolve }),
    )
    const ended = await Promise.all(
      stores.map((carts) =>
        carts.decide('c', add(1), { ifLength: 0 }).then(
          () => 'appended',
          ({ code }) => code,
        ),
      ),
    )
    expect(ended.toSorted()).toEqual(['appended', 'comparison-failed', 'comparison-failed'])
    // `ifLength` must be checked against the stored stream, although each client has cached an older, shorter one.
    for (const [i, carts] of stores.entries()) await carts.decide('c', add(1), { ifLength: i + 1 })
    const carts = stores[0]!
    await expect(carts.decide('c', add(1), { ifLength: 2 })).rejects.toThrow('to have 2 events and has 4')
    await expect(carts.decide('c', add(1), { ifLength: undefined as never })).rejects.toThrow('ifLength is')
  }))

test('a golden file of all past event formats reads as current events', () =>
  inVirtualTime(async ({ start }) => {
    const { dure } = start()
    const carts = dure.eventStore('carts', {
      initial,
      evolve,
      upcast: {
        'added@1': (old) => ({ ...old, amount: 1 }),
        'added@2': ({ amount, ...old }) => ({ ...old, count: amount }),
      },
    })
    const lines = readFileSync(new URL('testdata/cart-events.jsonl', import.meta.url), 'utf8')
      .trim()
      .split('\n')
    const forms = lines.map((line) => JSON.parse(line) as { stored: unknown; today: CartEvent })
    for (const { stored, today } of forms) expect(await carts.upcast(stored)).toEqual(today)
    await carts.decide('c', () => [forms.at(-1)!.today])
    const written: unknown[] = []
    for await (const { data } of dure.topic('carts').read({ follow: false })) written.push(data)
    expect(written).toEqual([forms.at(-1)!.stored])
  }))

test('concurrent decisions are batched, and a conflict retries only its own stream', () =>
  inVirtualTime(async ({ start }) => {
    const { dure } = start()
    const carts = dure.eventStore('carts', { initial, evolve, snapshot: { every: 1, version: 1 } })
    const streams = Array.from({ length: 100 }, (_, i) => `cart-${i}`)
    const commits = vi.spyOn(dure.store, 'commit')
    await Promise.all(streams.map((stream) => carts.decide(stream, add(1), { idempotencyKey: 'first' })))
    expect(commits.mock.calls.length).toBeLessThan(10)

    await start().dure.eventStore('carts', { initial, evolve }).decide('cart-7', add(10))
    const decide = vi.fn(add(1))
    const after = await Promise.all(streams.map((stream) => carts.decide(stream, decide)))
    expect(after.map(({ items }) => items)).toEqual(streams.map((_, i) => (i === 7 ? 12 : 2)))
    expect(decide).toHaveBeenCalledTimes(101)
    const keys: string[] = []
    for await (const { key } of carts.read({ follow: false })) keys.push(key)
    expect(keys.toSorted()).toEqual([...streams, ...streams, 'cart-7'].toSorted())
  }))

test('a decision that the store refuses does not fail the others of its commit', () =>
  inVirtualTime(async ({ start }) => {
    const { dure } = start()
    const carts = dure.eventStore('carts', { initial, evolve })
    const commit = dure.store.commit.bind(dure.store)
    const commits = vi.spyOn(dure.store, 'commit').mockImplementation(async (transaction, options) => {
      if (transaction.operations.some(({ key }) => text(key).includes('refused')))
        throw new DureError('invalid', 'over a limit of this engine')
      return commit(transaction, options)
    })
    const ended = await Promise.allSettled(
      ['a', 'refused', 'b'].map((stream) => carts.decide(stream, add(1))),
    )
    expect(ended.map(({ status }) => status)).toEqual(['fulfilled', 'rejected', 'fulfilled'])
    // The batch, each decision alone, and the refused one again without the contention flag.
    expect(commits).toHaveBeenCalledTimes(5)
  }))

test('a lost lock fails only its own decision in a batch', () =>
  inVirtualTime(async ({ start }) => {
    const { dure } = start()
    const carts = dure.eventStore('carts', { initial, evolve })
    const lost = await dure.lock('till', async (lock) => lock)
    await dure.lock('till', async (held) => {
      const commits = vi.spyOn(dure.store, 'commit')
      const ended = await Promise.allSettled(
        [held, lost, []].map((holding, i) => carts.decide(`cart-${i}`, add(1), { holding })),
      )
      expect(commits.mock.calls[0]![0].operations.at(-1)).toMatchObject({ kind: 'append', count: 3 })
      expect(ended).toMatchObject([
        { value: { items: 1 } },
        { reason: { code: 'lease-lost' } },
        { value: { items: 1 } },
      ])
    })
    expect((await carts.get('cart-1')).length).toBe(0)
  }))
