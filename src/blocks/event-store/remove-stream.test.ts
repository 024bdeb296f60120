import { expect, test, vi } from 'vitest'
import type { Dure } from '../../app/dure.ts'
import { DureError } from '../../foundation/errors.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { inVirtualTime } from '../core/testing/in-virtual-time.ts'
import { recordingLogger } from '../core/testing/recording-logger.ts'
import { StreamRows } from './stream-rows.ts'

const listsOf = (dure: Dure, every = 50) =>
  dure.eventStore('lists', {
    initial: [] as number[],
    evolve: (list, item: number) => [...list, item],
    snapshot: { every, version: 1 },
  })
const upTo = (length: number): number[] => Array.from({ length }, (_, i) => i)
const rowsOf = ({ store }: Dure) => Array.fromAsync(store.range(new StreamRows('lists', 'a').all))

async function filled(dure: Dure, length: number): Promise<ReturnType<typeof listsOf>> {
  const lists = listsOf(dure)
  for (const item of upTo(length)) await lists.decide('a', () => [item], { idempotencyKey: `key-${item}` })
  return lists
}

test('remove deletes every row of one stream, and trim deletes the copies of its events', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure } = start()
    const lists = await filled(dure, 199)
    await lists.decide('ab', () => [7])
    expect([await lists.remove('a'), await lists.remove('a')]).toEqual([true, false])
    expect(await rowsOf(dure)).toEqual([])
    await sleep(2_000)
    expect(await lists.trim({ olderThanMs: 1_000, upTo: '50' })).toBe(50)
    expect(await lists.trim({ olderThanMs: 1_000 })).toBe(150)
    expect((await listsOf(dure).get('ab')).state).toEqual([7])
    expect(await lists.decide('a', () => [5], { idempotencyKey: 'key-0', ifLength: 0 })).toEqual([5])
  }))

test('remove deletes the idempotency keys of a stream without events', () =>
  inVirtualTime(async ({ start }) => {
    const { dure } = start()
    await listsOf(dure).decide('a', () => [], { idempotencyKey: 'nothing' })
    expect(await listsOf(dure).remove('a')).toBe(false)
    expect(await rowsOf(dure)).toEqual([])
  }))

test('remove refuses an option that it would ignore', () =>
  inVirtualTime(async ({ start }) => {
    await expect(listsOf(start().dure).remove('a', { ifLength: 1 } as never)).rejects.toThrow('ifLength')
  }))

test.for([2, 3, 4])('a state cached at 3 events is not used for a new stream of %i', (length) =>
  inVirtualTime(async ({ start }) => {
    const stale = await filled(start().dure, 3)
    const lists = listsOf(start().dure)
    await lists.remove('a')
    for (const _ of upTo(length)) await lists.decide('a', () => [9])
    expect(await stale.decide('a', () => [9])).toEqual(Array(length + 1).fill(9))
  }),
)

test.for(upTo(3).flatMap((commits) => ['remove', 'decide'].map((next) => ({ commits, next }))))(
  'a removal that crashes after $commits commits leaves an empty stream, and $next completes it',
  ({ commits, next }) =>
    inVirtualTime(async ({ start }) => {
      const { dure } = start()
      const cached = await filled(dure, 120)
      const crashing = start().dure
      const commit = crashing.store.commit.bind(crashing.store)
      let count = 0
      vi.spyOn(crashing.store, 'commit').mockImplementation(async (transaction) => {
        if (transaction.operations[0]?.kind === 'delete' && count++ === commits)
          throw new DureError('closed', 'crashed')
        return commit(transaction)
      })
      await expect(listsOf(crashing).remove('a')).rejects.toMatchObject({ outcome: 'unknown' })
      expect(await listsOf(dure).get('a')).toEqual({ state: [], length: 0 })
      expect(await Array.fromAsync(cached.events('a'))).toEqual([])
      if (next === 'remove') expect(await cached.remove('a')).toBe(true)
      else expect(await cached.decide('a', () => [5], { idempotencyKey: 'key-99' })).toEqual([5])
      expect(await rowsOf(dure)).toHaveLength(next === 'remove' ? 0 : 3)
    }),
)

test.for([0, 3])(
  'an iteration that outlives its snapshot fails if a stream of %i events has replaced its own',
  (length) =>
    inVirtualTime(async ({ start }) => {
      const { dure } = start()
      const lists = await filled(dure, 3)
      const [first] = await rowsOf(dure)
      vi.spyOn(dure.store, 'range').mockImplementationOnce(async function* () {
        yield first!
        await lists.remove('a')
        await filled(dure, length)
        throw new DureError('snapshot-expired', 'too slow')
      })
      await expect(Array.fromAsync(lists.events('a'))).rejects.toMatchObject({ code: 'compacted' })
    }),
)

function delayRequests(store: KeyValueStore, delay: () => Promise<void>): void {
  for (const name of ['get', 'getMany', 'put', 'commit'] as const) {
    const send = store[name]!
    Object.assign(store, {
      [name]: (...args: unknown[]) => delay().then(() => Reflect.apply(send, store, args)),
    })
  }
  const range = store.range.bind(store)
  store.range = async function* (...args) {
    await delay()
    yield* range(...args)
  }
}

/** A state that cannot be copied, so that every call replays the stream. */
class PrivateList {
  #items: number[] = []
  add(item: number): this {
    this.#items = [...this.#items, item]
    return this
  }
  [Symbol.iterator](): Iterator<number> {
    return this.#items.values()
  }
}

test.for(upTo(8))('calls that race with removals see only whole streams, with seed %i', (seed) =>
  inVirtualTime(
    async ({ start, sleep, runtime: { random } }) => {
      const lists = await filled(start().dure, 110)
      const committed = new Set(['', upTo(110).join()])
      const seen: string[] = []
      let nextItem = 110
      const runProcess = async (index: number): Promise<void> => {
        const { dure } = start({ logger: recordingLogger() })
        delayRequests(dure.store, () => sleep(random.next() ** 4 * 100))
        const open = () =>
          index % 3 === 0
            ? dure.eventStore('lists', {
                initial: new PrivateList(),
                evolve: (list, item: number) => list.add(item),
              })
            : listsOf(dure, 2)
        const cached = open()
        for (const _ of upTo(25)) {
          const own = random.next() < 0.5 ? cached : open()
          const choice = random.next()
          if (choice < 0.15) await own.remove('a')
          else if (choice < 0.3)
            seen.push((await Array.fromAsync(own.events('a'), ({ data }) => data)).join())
          else if (choice < 0.5) {
            const { state, length } = await own.get('a')
            expect([...state]).toHaveLength(length)
            seen.push([...state].join())
          } else {
            const item = nextItem++
            const decide = (state: Iterable<number>): number[] => {
              seen.push([...state].join())
              return [item]
            }
            committed.add([...(await own.decide('a', decide, { timeoutMs: 60_000 }))].join())
          }
        }
      }
      await Promise.all(upTo(5).map(runProcess))
      expect(seen.filter((state) => !committed.has(state))).toEqual([])
      const order = await Array.fromAsync(lists.read({ follow: false }), ({ data }) => data)
      expect(order.toSorted((left, right) => left - right)).toEqual(upTo(nextItem))
      for (const state of committed) expect(order.join()).toContain(state)
      await lists.remove('a')
      expect(await rowsOf(start().dure)).toEqual([])
    },
    undefined,
    seed + 1,
  ),
)
