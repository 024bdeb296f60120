import { Keyspace } from '../../../blocks/keyspace/keyspace.ts'
import { replicateChanges } from '../../../blocks/link/replicate-changes.ts'
import { isNewer, type LinkedStore, type LinkSide, TaggedRows } from '../../../blocks/link/tagged-row.ts'
import { utf8 } from '../../../foundation/bytes.ts'
import { DureError } from '../../../foundation/errors.ts'
import { getMany } from '../../../ports/key-value/get-many.ts'
import { ok } from '../client.ts'
import { limit, mix, repeat, retried } from '../generator/combinators.ts'
import type { InvokeOptions, WorkerContext, Workload } from '../workload.ts'
import { checkLinked, type Ends, type LinkedCall } from './check-linked.ts'

const CALLS_PER_KEY = 12
/** The period of the link's simulated outages: its connection is down for the first third of each period. */
const CYCLE_MS = 1_500

/**
 * Two keyspaces of the store under test represent two clusters. Both accept writes of the same keys, and a link
 * replicates them over an intermittent connection. Each run chooses a random conflict rule.
 */
export const links: Workload = {
  name: 'links',
  description:
    'writes on both sides of an intermittent link; they converge, and no overwritten value reappears',
  appends: true,
  plan({ prefix }) {
    let count = 0
    let prefersFirst: boolean | undefined
    const calls = (f: string) =>
      repeat(({ random }) => ({
        f,
        value: [random.integer(0, 1), `${Math.floor(count / CALLS_PER_KEY)}`, count++],
      }))
    return {
      load: mix([[10, calls('write')], [10, calls('read')], calls('delete')]),
      finalReads: retried(
        limit(
          1,
          repeat(() => ({ f: 'drain', value: null })),
        ),
      ),
      atLeast: { write: 10, read: 10 },
      open(context) {
        prefersFirst ??= context.runtime.random.next() < 0.5
        const regions = new Regions(context, prefix.replaceAll('/', '-'), prefersFirst)
        if (context.worker === 0) regions.copy()
        return {
          async invoke({ f, value }, { timeoutMs }) {
            if (f === 'drain') return ok(await regions.drained({ timeoutMs }))
            const [side, key, number] = value as LinkedCall
            const keyspace = regions.keyspaces[side]!
            if (f === 'read') return ok((await keyspace.get(key, { timeoutMs })).value ?? null)
            await (f === 'write'
              ? keyspace.put(key, number, { timeoutMs })
              : keyspace.delete(key, { timeoutMs }))
            return ok(value)
          },
          close: () => regions.close(),
        }
      },
      check: (history) => checkLinked(history),
    }
  },
}

/** One process's access to the two linked keyspaces, which represent two regions. */
class Regions {
  readonly keyspaces: readonly Keyspace<number>[]
  readonly #context: WorkerContext
  readonly #sides: readonly LinkSide[]
  readonly #ending = new AbortController()
  #copying: Promise<unknown> | undefined

  constructor(context: WorkerContext, place: string, prefersFirst: boolean) {
    const { store } = context
    this.#context = context
    this.#sides = ['eu', 'us'].map((name, i) => ({
      name,
      store,
      keyspace: place + name,
      isPreferred: prefersFirst && i === 0,
    }))
    this.keyspaces = this.#sides.map(({ keyspace }) => new Keyspace(store, keyspace))
  }

  copy(): void {
    const { runtime, store } = this.#context
    const overTheLine = async <Result>(call: () => Promise<Result>): Promise<Result> => {
      if (runtime.clock.monotonicMs() % CYCLE_MS < CYCLE_MS / 3)
        throw new DureError('unavailable', 'the connection is down')
      return call()
    }
    const far: LinkedStore = {
      getMany: (keys) => overTheLine(() => getMany(store, keys)),
      range: (range, options) => store.range(range, options),
      commit: (transaction) => overTheLine(() => store.commit(transaction)),
    }
    const { signal } = this.#ending
    this.#copying ??= Promise.all(
      this.#sides.map((from, i) =>
        replicateChanges({
          runtime,
          signal,
          from: { ...from, store },
          to: { ...this.#sides[1 - i]!, store: far },
        }),
      ),
    )
  }

  /** Returns the values of each key in both keyspaces, once the link has nothing left to replicate. */
  async drained(call: InvokeOptions): Promise<Ends> {
    this.copy()
    const ends = new Map<string, (number | null)[]>()
    for (const [side, keyspace] of this.keyspaces.entries()) {
      for await (const { key, value } of keyspace.list(call))
        ends.set(key, (ends.get(key) ?? [null, null]).with(side, value))
    }
    for (const [key, [eu, us]] of ends) {
      if (eu !== us && !(await this.#staysApart(key)))
        throw new DureError('unavailable', `key ${key} is not replicated yet`)
    }
    return ends
  }

  /**
   * Whether the two keyspaces have different values for the key although the link considers them equal, so that they
   * will never converge.
   */
  async #staysApart(key: string): Promise<boolean> {
    const nowMs = (): number => this.#context.runtime.clock.wallMs()
    const [eu, us] = await Promise.all(this.#sides.map((side) => new TaggedRows(side, nowMs).read(utf8(key))))
    if (eu?.tag === undefined || us?.tag === undefined) return false
    return (
      !isNewer(eu.tag, us.tag) &&
      !isNewer(us.tag, eu.tag) &&
      eu.value.value?.join() !== us.value.value?.join()
    )
  }

  async close(): Promise<void> {
    this.#ending.abort()
    await this.#copying
  }
}
