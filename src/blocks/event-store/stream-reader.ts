import { getMany } from '../../ports/key-value/get-many.ts'
import type { CallOptions } from '../../ports/key-value/key-value-store.ts'
import type { Version } from '../../ports/key-value/version.ts'
import type { BlockContext } from '../core/block-context.ts'
import { logOf } from '../core/monitor.ts'
import { logMalformed } from '../core/rows/parse-row.ts'
import type { EventVersions } from './event-versions.ts'
import { type IsolatedState, StateIsolator } from './isolated-state.ts'
import { decodeSnapshot, type Snapshot } from './snapshot.ts'
import { lastOfBatch, readBatch, readHead, type StreamRows } from './stream-rows.ts'

/** The state of a stream after its first `length` events have been applied. */
export interface Folded<State> {
  readonly isolated: IsolatedState<State>
  readonly length: number
  /** The version of the stream's head row, which changes with every append. */
  readonly version: Version
  /** The stream's length at the last attempt to write a snapshot, or 0 if there is no usable snapshot. */
  readonly snapshotAt: number
}

/** The state from which a replay continues. A state from the cache has the version of its head row. */
type Start<State> = Snapshot<State> & { readonly cachedVersion?: Version }

interface Fold<State, Event> {
  readonly name: string
  readonly initial: State
  readonly evolve: (state: State, event: Event) => State
  readonly versions: EventVersions<Event>
  readonly snapshotVersion: string | undefined
}

const CACHED_STREAMS_MAX = 1_000

/**
 * Computes the state of streams from their snapshots and events, and caches it. The caller may mutate a returned state.
 */
export class StreamReader<State, Event> {
  readonly #context: BlockContext
  readonly #fold: Omit<Fold<State, Event>, 'initial'>
  readonly #isolator: StateIsolator<State>
  readonly #mayBeUndefined: boolean
  readonly #cache = new Map<string, Folded<State>>()

  constructor(context: BlockContext, { initial, ...fold }: Fold<State, Event>) {
    this.#context = context
    this.#fold = fold
    this.#mayBeUndefined = initial === undefined || initial === null
    this.#isolator = new StateIsolator(context, fold.name, initial)
  }

  /** Returns the cached state of a stream. It may be stale; the commit that appends events detects that. */
  cached({ stream }: StreamRows): Folded<State> | undefined {
    return this.#cache.get(stream)
  }

  isolate(state: State): IsolatedState<State> {
    return this.#isolator.isolate(state)
  }

  remember({ stream }: StreamRows, folded: Folded<State>): Folded<State> {
    this.#cache.delete(stream)
    this.#cache.set(stream, folded)
    if (this.#cache.size > CACHED_STREAMS_MAX) this.#cache.delete(this.#cache.keys().next().value!)
    return folded
  }

  async load(rows: StreamRows, call: CallOptions): Promise<Folded<State>> {
    const cached = this.cached(rows)
    const keys = cached === undefined ? [rows.head, rows.snapshot] : [rows.head]
    const [head, stored] = await getMany(this.#context.store, keys, call)
    const { version } = head!
    if (cached?.version === version) return cached
    if (!head!.exists) {
      return {
        isolated: { take: () => ({ state: this.#isolator.initial() }) },
        length: 0,
        snapshotAt: 0,
        version,
      }
    }
    const { length, snapshotAt } = readHead(rows.head, head!.value)
    const found = cached === undefined ? this.#snapshot(rows, stored?.value) : resumed(cached)
    // Ignore a snapshot that includes more events than the head row counts: it was written between the two reads.
    const from = found !== undefined && found.length <= length ? found : undefined
    const isolated = this.isolate(await this.#replay(rows, { from, length }, call))
    // If there is no usable snapshot, reset `snapshotAt` to 0, so that a later append writes a new one.
    const isUnusable = cached === undefined ? found === undefined : cached.snapshotAt === 0
    return this.remember(rows, { isolated, length, version, snapshotAt: isUnusable ? 0 : snapshotAt })
  }

  /** Returns a copy of the cached state. A state that cannot be copied is rebuilt by replaying the stream's events. */
  stateOf(
    rows: StreamRows,
    { isolated, length }: Folded<State>,
    call: () => CallOptions,
  ): State | Promise<State> {
    const taken = isolated.take()
    return taken === undefined ? this.#replay(rows, { from: undefined, length }, call()) : taken.state
  }

  /** Applies one event. A result of `undefined` may be a forgotten `return`, but also the state of a deleted entity. */
  async evolve(state: State, event: Event): Promise<State> {
    const { name, evolve } = this.#fold
    const next = await evolve(state, event)
    if (next === undefined && !this.#mayBeUndefined) {
      const where = `event store ${name}`
      logOf(this.#context).warnOnce(
        { event: 'state-undefined', where },
        `${where}: evolve returned undefined, which is now the state: return the state for every event, also after mutating it, or null for no state`,
      )
    }
    return next
  }

  async #replay(
    rows: StreamRows,
    { from, length }: { readonly from: Start<State> | undefined; readonly length: number },
    call: CallOptions,
  ): Promise<State> {
    const { versions } = this.#fold
    let { state, length: at } = from ?? { state: this.#isolator.initial(), length: 0 }
    // A failover can lose events that the cached state includes, so the row of its last event is read again.
    let unverified = at > 0 ? from?.cachedVersion : undefined
    const range = rows.batchesAfter(unverified === undefined ? at : at - 1)
    for await (const { key, value, version } of this.#context.store.range(range, call)) {
      const last = lastOfBatch(key)
      if (unverified !== undefined) {
        if (last !== at || version > unverified) break
        unverified = undefined
        continue
      }
      if (last > length) break
      const batch = readBatch(key, value)
      for (const { data } of batch.slice(batch.length - (last - at))) {
        state = await this.evolve(state, await versions.read(data))
      }
      at = last
    }
    return unverified === undefined ? state : this.#replay(rows, { from: undefined, length }, call)
  }

  #snapshot(rows: StreamRows, value: Uint8Array | undefined): Snapshot<State> | undefined {
    const { name, snapshotVersion } = this.#fold
    if (value === undefined || snapshotVersion === undefined) return undefined
    try {
      return decodeSnapshot({ key: rows.snapshot, value }, snapshotVersion)
    } catch (error) {
      logMalformed(this.#context, `event store ${name}`)(error)
      return undefined
    }
  }
}

function resumed<State>({ isolated, length, version }: Folded<State>): Start<State> | undefined {
  const taken = isolated.take()
  return taken && { state: taken.state, length, cachedVersion: version }
}
