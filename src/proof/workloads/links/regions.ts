import { pause } from '../../../blocks/core/block-context.ts'
import { Keyspace } from '../../../blocks/keyspace/keyspace.ts'
import { getLink } from '../../../blocks/link/admin.ts'
import { type Link, linkKey } from '../../../blocks/link/link-rows.ts'
import { replicateChanges } from '../../../blocks/link/replicate-changes.ts'
import { type LinkedStore, type LinkSide, TaggedRows } from '../../../blocks/link/tagged-row.ts'
import { writeStamped } from '../../../blocks/link/write-stamped.ts'
import { utf8 } from '../../../foundation/bytes.ts'
import { DureError } from '../../../foundation/errors.ts'
import { getMany } from '../../../ports/key-value/get-many.ts'
import { isNewer } from '../../../ports/key-value/link-tags.ts'
import { pausedLink } from '../../../ports/key-value/restore-markers.ts'
import { absent } from '../../../ports/key-value/version.ts'
import { UnfinishedWork } from '../run/backlog.ts'
import type { InvokeOptions, WorkerContext } from '../workload.ts'
import type { Ends } from './check-linked.ts'

/** The number of pairs of keyspaces. Each has its own link. */
export const PAIRS = 4
export const pairOf = (key: string): number => Number(key) % PAIRS
/** The conflict rule depends only on the pair, because a history may be checked by another process. */
export const preferredSideOf = (pair: number): number | undefined => (pair % 2 === 0 ? 0 : undefined)

const NAMES = ['eu', 'us'] as const
/** The connection between the regions is down for the first third of each period. */
const CYCLE_MS = 1_500
/** The bounds on how long the replicating process runs, and on how long it then stays down while a backlog grows. */
const RUNS_MS = { min: 500, max: 4_000 }
const STOPS_MS = { min: 0, max: 3_000 }

/** One process's access to the pairs of keyspaces, whose sides represent two regions. */
export class Regions {
  readonly #context: WorkerContext
  readonly #place: string
  readonly #ending = new AbortController()
  readonly #running: Promise<unknown>[] = []
  /** The pairs that the drain keeps replicating. */
  readonly #draining = new Set<number>()

  constructor(context: WorkerContext, place: string) {
    this.#context = context
    this.#place = place
  }

  keyspace(pair: number, side: number): Keyspace<number> {
    return new Keyspace(this.#context.store, this.#idOf(pair, side).keyspace)
  }

  /** Puts a value, or deletes the key if there is none. Only Dure's own store stamps the write by itself. */
  async write(side: number, key: string, value: number | undefined, call: InvokeOptions): Promise<void> {
    const { store, runtime } = this.#context
    if (store.stampsLinkedWrites === undefined) {
      const writer = { ...this.#sidesOf(pairOf(key))[side]!, store }
      return writeStamped(writer, { key, value, nowMs: runtime.clock.wallMs() }, call)
    }
    const keyspace = this.keyspace(pairOf(key), side)
    await (value === undefined ? keyspace.delete(key, call) : keyspace.put(key, value, call))
  }

  /** Links a pair unless it is linked. Returns whether the store itself stamps its writes. */
  async link(pair: number, call: InvokeOptions): Promise<boolean> {
    const { store } = this.#context
    const isStamping = store.stampsLinkedWrites !== undefined
    const { link: found } = await getLink(store, this.#idOf(pair, 0), call)
    if (found !== undefined) return isStamping
    const preferred = preferredSideOf(pair)
    const conflicts = preferred === undefined ? 'newest' : (`prefer:${NAMES[preferred]}` as const)
    const operations = NAMES.map((own, side) => {
      const link: Link = {
        ...this.#idOf(pair, side),
        own,
        addresses: [],
        conflicts,
        isStampedFromStart: true,
      }
      // The link is stored as paused, because this workload replicates it instead of the nodes.
      return {
        kind: 'put',
        key: linkKey(link),
        value: utf8(JSON.stringify(pausedLink(link, 'operator'))),
      } as const
    })
    const comparisons = operations.map(({ key }) => ({ key, version: absent }))
    const { committed } = await store.commit({ comparisons, operations }, call)
    return committed ? isStamping : this.link(pair, call)
  }

  /** Replicates the linked pairs until `close`, as a process that crashes and restarts. */
  copyIntermittently(): void {
    const { runtime, store } = this.#context
    const { signal } = this.#ending
    const wait = ({ min, max }: typeof RUNS_MS) =>
      pause(runtime, min + runtime.random.next() * (max - min), signal)
    const repeat = async (): Promise<void> => {
      while (!signal.aborted) {
        const crash = new AbortController()
        const running = AbortSignal.any([signal, crash.signal])
        const copies = Array.from({ length: PAIRS }, async (_, pair) => {
          // A link that cannot be read now is read again at the next start.
          const stored = await getLink(store, this.#idOf(pair, 0), { signal: running }).catch(() => undefined)
          if (stored?.link !== undefined) await this.#copy(pair, running)
        })
        await wait(RUNS_MS)
        crash.abort()
        await Promise.all([...copies, wait(STOPS_MS)])
      }
    }
    this.#running.push(repeat())
  }

  /** Links every pair, and returns the values of each key on both sides once nothing is left to replicate. */
  async drained(call: InvokeOptions): Promise<Ends> {
    for (let pair = 0; pair < PAIRS; pair++) {
      await this.link(pair, call)
      if (!this.#draining.has(pair)) this.#running.push(this.#copy(pair, this.#ending.signal))
      this.#draining.add(pair)
    }
    const ends = new Map<string, (number | null)[]>()
    for (let pair = 0; pair < PAIRS; pair++) {
      for (const side of NAMES.keys()) {
        for await (const { key, value } of this.keyspace(pair, side).list(call))
          ends.set(key, (ends.get(key) ?? [null, null]).with(side, value))
      }
    }
    const different = [...ends].filter(([, [eu, us]]) => eu !== us)
    for (const [key] of different) {
      if (!(await this.#staysApart(key))) throw new UnfinishedWork({ keys: different.length })
    }
    // Leave no link behind in a cluster that outlives the run.
    const keys = Array.from({ length: PAIRS }, (_, pair) =>
      NAMES.map((_, side) => linkKey(this.#idOf(pair, side))),
    ).flat()
    await this.#context.store.commit({ operations: keys.map((key) => ({ kind: 'delete', key })) }, call)
    return ends
  }

  async close(): Promise<void> {
    this.#ending.abort()
    await Promise.all(this.#running)
  }

  #idOf(pair: number, side: number): Pick<Link, 'keyspace' | 'other'> {
    return { keyspace: `${this.#place}${NAMES[side]}-${pair}`, other: NAMES[1 - side]! }
  }

  #sidesOf(pair: number): LinkSide[] {
    return NAMES.map((name, side) => ({
      name,
      store: this.#context.store,
      keyspace: this.#idOf(pair, side).keyspace,
      isPreferred: side === preferredSideOf(pair),
      isStampedFromStart: true,
    }))
  }

  #copy(pair: number, signal: AbortSignal): Promise<unknown> {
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
    const sides = this.#sidesOf(pair)
    return Promise.all(
      sides.map((from, side) =>
        replicateChanges({
          runtime,
          signal,
          from: { ...from, store },
          to: { ...sides[1 - side]!, store: far },
        }),
      ),
    )
  }

  /**
   * Whether the two keyspaces have different values for the key although the link considers them equal, so that they
   * will never converge.
   */
  async #staysApart(key: string): Promise<boolean> {
    const nowMs = (): number => this.#context.runtime.clock.wallMs()
    const sides = this.#sidesOf(pairOf(key))
    const [eu, us] = await Promise.all(sides.map((side) => new TaggedRows(side, nowMs).read(utf8(key))))
    if (eu?.tag === undefined || us?.tag === undefined) return false
    return (
      !isNewer(eu.tag, us.tag) &&
      !isNewer(us.tag, eu.tag) &&
      eu.value.value?.join() !== us.value.value?.join()
    )
  }
}
