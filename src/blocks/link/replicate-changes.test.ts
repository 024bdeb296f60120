import { expect, test } from 'vitest'
import { DureError } from '../../foundation/errors.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { SeededRandom } from '../../runtime/seeded-random.ts'
import { inVirtualTime, type Processes } from '../core/testing/in-virtual-time.ts'
import { Keyspace } from '../keyspace/keyspace.ts'
import type { LinkProgress } from './link-progress.ts'
import { replicateChanges } from './replicate-changes.ts'
import { writeStamped } from './write-stamped.ts'

/** Two linked clusters whose network can be partitioned. */
function linked({ runtime, separateStore }: Processes, preferred?: string) {
  const [eu, us] = [separateStore(), separateStore()]
  const ending = new AbortController()
  const network = { isPartitioned: false }
  const progress: Record<string, LinkProgress> = {}
  const over = (store: KeyValueStore): KeyValueStore =>
    new Proxy(store, {
      get(target, name) {
        const found = Reflect.get(target, name) as unknown
        if (typeof found !== 'function') return found
        return (...args: unknown[]) => {
          if (network.isPartitioned) throw new DureError('unavailable', 'the network is partitioned')
          return found.apply(target, args) as unknown
        }
      },
    })
  const side = (name: string) => ({ name, keyspace: 'catalogue', isPreferred: name === preferred })
  const copy = (from: string, own: KeyValueStore, to: string, other: KeyValueStore): Promise<void> =>
    replicateChanges({
      runtime,
      from: { ...side(from), store: own },
      to: { ...side(to), store: over(other) },
      signal: ending.signal,
      onProgress: (found) => {
        progress[from] = found
      },
    })
  const region = (name: string, store: KeyValueStore) => {
    const put = (key: string, value?: number) =>
      writeStamped({ ...side(name), store }, { key, value, nowMs: runtime.clock.wallMs() })
    return {
      put,
      delete: (key: string) => put(key),
      list: () => new Keyspace<number>(store, 'catalogue').list(),
    }
  }
  const running = [copy('eu', eu, 'us', us), copy('us', us, 'eu', eu)]
  return {
    network,
    progress,
    eu: region('eu', eu),
    us: region('us', us),
    async [Symbol.asyncDispose]() {
      ending.abort()
      await Promise.all(running)
    },
  }
}

async function contents(keyspace: Pick<Keyspace<number>, 'list'>): Promise<Record<string, number>> {
  const found: Record<string, number> = {}
  for await (const { key, value } of keyspace.list()) found[key] = value
  return found
}

test('both clusters accept writes, and the later of two conflicting writes wins in both', () =>
  inVirtualTime(async (world) => {
    await using link = linked(world)
    await link.eu.put('lamp', 1)
    await world.retry(async () => expect(await contents(link.us)).toEqual({ lamp: 1 }))
    await link.us.put('chair', 2)
    await link.us.delete('lamp')
    await world.retry(async () => expect(await contents(link.eu)).toEqual({ chair: 2 }))

    link.network.isPartitioned = true
    await link.eu.put('chair', 10)
    await world.retry(() => expect(link.progress.eu?.problem).toBe('the network is partitioned'))
    await link.us.put('chair', 20)
    await world.retry(() => expect(link.progress.us?.waitingSinceMs).toBeGreaterThan(0))
    expect(await contents(link.eu)).toEqual({ chair: 10 })
    link.network.isPartitioned = false
    await world.retry(async () => expect(await contents(link.eu)).toEqual({ chair: 20 }))
    expect(await contents(link.us)).toEqual({ chair: 20 })
    await world.retry(() => expect(link.progress.us?.problem).toBeUndefined())
  }))

test('the preferred cluster wins a conflict, and the other one can overwrite a value that it has received', () =>
  inVirtualTime(async (world) => {
    await using link = linked(world, 'eu')
    link.network.isPartitioned = true
    await link.eu.put('chair', 10)
    await world.retry(() => expect(link.progress.eu?.problem).toBe('the network is partitioned'))
    await link.us.put('chair', 20)
    await world.retry(() => expect(link.progress.us?.problem).toBe('the network is partitioned'))
    link.network.isPartitioned = false
    await world.retry(async () => expect(await contents(link.us)).toEqual({ chair: 10 }))
    await link.us.put('chair', 30)
    await world.retry(async () => expect(await contents(link.eu)).toEqual({ chair: 30 }))
  }))

test('both clusters converge after random writes and network partitions', () =>
  inVirtualTime(async (world) => {
    const random = new SeededRandom(7)
    await using link = linked(world)
    const keys = ['a', 'b', 'c', 'd']
    for (let i = 0; i < 120; i++) {
      const side = random.next() < 0.5 ? link.eu : link.us
      const key = keys[random.integer(0, 3)]!
      if (random.next() < 0.3) await side.delete(key)
      else await side.put(key, i)
      if (random.next() < 0.1) link.network.isPartitioned = !link.network.isPartitioned
    }
    link.network.isPartitioned = false
    await link.eu.put('last', 1)
    await link.us.put('first', 1)
    await world.retry(async () => {
      const [eu, us] = [await contents(link.eu), await contents(link.us)]
      expect('first' in eu && 'last' in us && JSON.stringify(eu) === JSON.stringify(us)).toBe(true)
    })
  }))
