import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import * as z from 'zod'
import { text, utf8 } from '../../foundation/bytes.ts'
import { inVirtualTime } from '../core/testing/in-virtual-time.ts'
import { recordingLogger } from '../core/testing/recording-logger.ts'
import type { StandardSchema } from '../keyspace/standard-schema.ts'
import { copyPlainState, copyState } from './copy-state.ts'
import { kindOf } from './state-classes.ts'
import { stateFromJson, stateToJson } from './state-json.ts'
import { StreamRows } from './stream-rows.ts'

interface Added {
  skus: string[]
}

const schemaOf = (validate: (value: unknown) => unknown) =>
  ({ '~standard': { version: 1, vendor: 'test', validate } }) as StandardSchema<Added>
const schemas = [
  {},
  { schema: schemaOf((value) => ({ value })) },
  { schema: schemaOf((value) => Promise.resolve().then(() => ({ value }))) },
]

class PublicCart {
  items: string[] = []
  add(sku: string): this {
    this.items.push(sku)
    return this
  }
  list(): string[] {
    return this.items
  }
}

class PrivateCart {
  readonly #items: string[] = []
  add(sku: string): this {
    this.#items.push(sku)
    return this
  }
  list(): string[] {
    return this.#items
  }
}

class ClonedCart extends PrivateCart {
  clone(): ClonedCart {
    return this.list().reduce<ClonedCart>((cart, sku) => cart.add(sku), new ClonedCart())
  }
}

class ImmutableCart {
  readonly #items: string[]
  constructor(items: string[] = []) {
    this.#items = items
  }
  get items(): string[] {
    return this.#items
  }
  add(sku: string): ImmutableCart {
    return new ImmutableCart([...this.#items, sku])
  }
  list(): string[] {
    return this.#items
  }
}

interface Cart {
  add(sku: string): Cart
  list(): string[]
}
interface State {
  cart: Cart | string[] | undefined
}

const carts: (() => State['cart'])[] = [
  () => [],
  () => new PublicCart(),
  () => new PrivateCart(),
  () => new ClonedCart(),
  // In this case there is no initial cart: `evolve` creates an `ImmutableCart` on the first event.
  () => undefined,
]
const itemsOf = ({ cart }: State): string[] => (Array.isArray(cart) ? cart : (cart?.list() ?? []))

function evolve(state: State, event: Added): State {
  for (const sku of event.skus.splice(0)) {
    if (Array.isArray(state.cart)) state.cart.push(sku)
    else state.cart = (state.cart ?? new ImmutableCart()).add(sku)
  }
  return state
}

test('mutating initial, states and events changes no stream, also with conflicts and snapshots', () =>
  fc.assert(
    fc.property(
      fc.constantFrom(...carts),
      fc.constantFrom(...schemas),
      fc.array(fc.array(fc.tuple(fc.nat(1), fc.constantFrom('a', 'b')), { maxLength: 4 }), { maxLength: 4 }),
      (cart, schema, rounds) =>
        inVirtualTime(async ({ start }) => {
          const consume = (state: State): string[] =>
            itemsOf(state).splice(0, Number.POSITIVE_INFINITY, 'junk')
          const open = () => {
            const initial = { cart: cart() }
            const snapshot = { every: 2, version: 1 }
            const store = start().dure.eventStore('carts', { ...schema, initial, evolve, snapshot })
            consume(initial)
            return store
          }
          const stores = [open(), open()]
          const reused: Added = { skus: [] }
          const upTo = (length: number) => Array.from({ length }, (_, i) => `${i}`)
          for (const round of rounds) {
            const decisions = round.map(async ([process, stream]) => {
              const after = await stores[process]!.decide(stream, (state) => {
                reused.skus[0] = `${consume(state).length}`
                return [reused]
              })
              for (const items of [consume(after), consume((await stores[process]!.get(stream)).state)]) {
                expect(items).toEqual(upTo(items.length))
              }
            })
            await Promise.all(decisions)
          }
          for (const store of [...stores, open()]) {
            for (const stream of ['a', 'b', 'untouched']) {
              const count = rounds.flat().filter(([, each]) => each === stream).length
              expect(itemsOf((await store.get(stream)).state)).toEqual(upTo(count))
            }
          }
        }),
    ),
    { seed: 1, numRuns: 100 },
  ))

test('copies and snapshots preserve any data', async () => {
  const anything = fc.anything({
    key: fc.constantFrom('a', 'b', '$', '0', '__proto__'),
    withBigInt: true,
    withDate: true,
    withMap: true,
    withSet: true,
    withNullPrototype: true,
  })
  await fc.assert(
    fc.property(anything, (value) => {
      const state: Record<string, unknown> = { value, again: value, bytes: Uint8Array.of(1) }
      state.self = state
      const { state: copy, isPlain } = copyState({ value, again: value }, () => expect.unreachable())
      const restored = stateFromJson(JSON.parse(JSON.stringify(stateToJson(state)))) as typeof state
      expect(restored).toStrictEqual(state)
      for (const each of [restored, copy, isPlain ? copyPlainState(copy) : copy]) {
        expect(each.value).toStrictEqual(value)
        expect(each.again).toBe(each.value)
        if (typeof value === 'object' && value !== null) expect(each.value).not.toBe(value)
      }
    }),
    { seed: 1, numRuns: 300 },
  )
})

test('a copy keeps accessors, enum members and frozen constants, and has no limit on depth', () => {
  class Status {
    static readonly OPEN = new Status()
    readonly label = 'open'
  }
  const constant = Object.freeze({ kind: 'closed' })
  let history: object = {}
  for (let i = 0; i < 20_000; i++) history = { before: history }
  const original = {
    status: Status.OPEN,
    constant,
    history,
    items: [1],
    get count() {
      return this.items.length
    },
  }
  const { state } = copyState(original, () => expect.unreachable())
  state.items.push(2)
  expect([state.count, original.count]).toEqual([2, 1])
  expect(state.status).toBe(Status.OPEN)
  expect(state.constant).toBe(constant)
})

test('classes are classified by what their methods do to hidden state', () => {
  const counts = new WeakMap<object, number>()
  class Compiled {
    add(): void {
      counts.set(this, (counts.get(this) ?? 0) + 1)
    }
  }
  class Bound {
    count = 0
    add = () => this.count++
  }
  class Indexed {
    readonly id = 'a'
    readonly all = new Map<string, number>()
    add(): void {
      this.all.set(this.id, 1)
    }
  }
  const instances = [new Indexed(), new ImmutableCart(), new PrivateCart(), new Compiled()]
  expect(instances.map(kindOf)).toEqual(['public', 'immutable', 'mutable', 'mutable'])
  expect(kindOf(new Bound())).toBe('mutable')
})

test.for([
  ['plain data', () => []],
  ['public fields', () => new PublicCart()],
  ['immutable private fields', () => new ImmutableCart()],
  ['private fields and clone()', () => new ClonedCart()],
] as [string, () => State['cart']][])('with %s a decision folds only its own events', ([, cart]) =>
  inVirtualTime(async ({ start }) => {
    let folded = 0
    const store = start().dure.eventStore('carts', {
      initial: { cart: cart() },
      evolve(state: State, event: Added) {
        folded++
        return evolve(state, event)
      },
    })
    for (let i = 0; i < 20; i++) await store.decide('c', () => [{ skus: ['tea'] }])
    expect(folded).toBe(20)
  }),
)

test('an initial instance that cannot be copied is refused', () =>
  inVirtualTime(async ({ start }) => {
    class Counter {
      #count: number
      constructor(count: number) {
        this.#count = count
      }
      get count(): number {
        return this.#count
      }
      add(): this {
        this.#count++
        return this
      }
    }
    const options = { initial: new Counter(5), evolve: (counter: Counter, _: number) => counter.add() }
    expect(() => start().dure.eventStore('counters', options)).toThrow('give the class a clone() method')
  }))

test('the writer folds the stored event, with its defaults and dates', () =>
  inVirtualTime(async ({ start }) => {
    const schema = z.object({ count: z.number().default(1), at: z.date(), note: z.unknown() })
    const options = {
      schema,
      initial: [] as unknown[],
      evolve: (all: unknown[], event: unknown) => [...all, event],
    }
    const at = new Date(5)
    const state = await start()
      .dure.eventStore('log', options)
      .decide('l', () => [{ at, note: at } as never])
    expect(state).toEqual([{ count: 1, at, note: at.toJSON() }])
    expect((await start().dure.eventStore('log', options).get('l')).state).toEqual(state)
  }))

test('an event that no reader could decode is not appended, and neither is one with a tx', () =>
  inVirtualTime(async ({ start }) => {
    const { dure } = start()
    const schema = z.instanceof(URL).transform(({ port }) => Number(port))
    const sums = dure.eventStore('sums', { schema, initial: 0, evolve: (sum, added) => sum + added })
    await expect(sums.decide('s', () => [new URL('http://a:5') as never])).rejects.toThrow(
      'could not read back',
    )
    await dure.transact(async (tx) => {
      await expect(sums.decide('s', () => [], { tx } as never)).rejects.toMatchObject({ code: 'invalid' })
    })
    expect((await sums.get('s')).length).toBe(0)
  }))

const shows = {
  initial: { seats: new Set<string>() },
  evolve: (show: { seats: Set<string> }, seat: string) => ({ seats: new Set([...show.seats, seat]) }),
  snapshot: { every: 2, version: 1 },
}

test.for([
  ['of an earlier release', '{"version":1,"state":{"seats":{}},"length":2}', []],
  ['that is malformed', '{', ['malformed-row']],
] as const)('a snapshot %s is ignored, and replaced by the next decision', ([, stored, logged]) =>
  inVirtualTime(async ({ start }) => {
    const logger = recordingLogger()
    const { dure } = start({ logger })
    const { snapshot } = new StreamRows('shows', 'friday')
    await dure.eventStore('shows', shows).decide('friday', () => ['A1', 'A2'])
    await dure.store.put(snapshot, utf8(stored))
    await dure.eventStore('shows', shows).decide('friday', () => ['A3'])
    expect(logger.events()).toEqual(logged)
    const written = JSON.parse(text((await dure.store.get(snapshot)).value!))
    expect(written).toMatchObject({ version: expect.any(String), length: 3 })
    const fromSnapshot = dure.eventStore('shows', { ...shows, evolve: () => expect.unreachable() })
    expect((await fromSnapshot.get('friday')).state.seats).toEqual(new Set(['A1', 'A2', 'A3']))
  }),
)

test('a state that a snapshot cannot preserve is skipped, with one warning that names the field', () =>
  inVirtualTime(async ({ start }) => {
    const logger = recordingLogger()
    const options = { initial: { cart: new PublicCart() }, evolve, snapshot: { every: 1, version: 1 } }
    const store = start({ logger }).dure.eventStore<State, Added>('carts', options)
    for (const stream of ['a', 'a', 'b']) await store.decide(stream, () => [{ skus: ['tea'] }])
    expect(logger.entries).toMatchObject([{ message: expect.stringContaining('state.cart is a PublicCart') }])
  }))

test('a malformed stream is reported as corrupt, and other streams keep working', () =>
  inVirtualTime(async ({ start }) => {
    const { dure } = start()
    await dure.store.put(new StreamRows('shows', 'bad').head, utf8('null'))
    const store = dure.eventStore('shows', shows)
    const ended = await Promise.allSettled(
      ['bad', 'good'].map((stream) => store.decide(stream, () => ['A1'])),
    )
    expect(ended).toMatchObject([{ reason: { code: 'corrupt' } }, { status: 'fulfilled' }])
  }))
