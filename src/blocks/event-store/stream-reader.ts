import { getMany } from '../../ports/key-value/get-many.ts'
import type { CallOptions } from '../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import type { Version } from '../../ports/key-value/version.ts'
import type { BlockContext } from '../core/block-context.ts'
import { logMalformed } from '../core/rows/parse-row.ts'
import type { EventVersions } from './event-versions.ts'
import { type IsolatedState, StateIsolator } from './isolated-state.ts'
import { isRemovalOf, readBatches } from './read-batches.ts'
import { decodeSnapshot, type Snapshot } from './snapshot.ts'
import { isRemovalMarker, readHead, type StreamRows } from './stream-rows.ts'

/** The state of a stream after its first `length` events have been applied. */
export interface Folded<State> {
  readonly isolated: IsolatedState<State>
  readonly length: number
  /** The version of the stream's head row, which changes with every append. */
  readonly version: Version
  /** The stream's length at the last attempt to write a snapshot, or 0 if there is no usable snapshot. */
  readonly snapshotAt: number
  /** Whether rows of a removed stream remain. They must be deleted before the next append. */
  readonly isRemoving?: boolean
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
    this.#mayBeUndefined = initial === undefined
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

  forget({ stream }: StreamRows): void {
    this.#cache.delete(stream)
  }

  /** Implements `EventStore.get`. */
  current(rows: StreamRows, call: () => CallOptions): Promise<Snapshot<State>> {
    return this.retryIfRemoved(rows, async () => {
      const folded = await this.load(rows, call())
      return { state: await this.stateOf(rows, folded, call), length: folded.length }
    })
  }

  /** Runs `read` again if `load` or `stateOf` finds that the stream was removed during its replay. */
  async retryIfRemoved<Result>(rows: StreamRows, read: () => Promise<Result>): Promise<Result> {
    for (;;) {
      try {
        return await read()
      } catch (error) {
        if (!isRemovalOf(rows, error)) throw error
        this.forget(rows)
      }
    }
  }

  async load(rows: StreamRows, call: CallOptions): Promise<Folded<State>> {
    const cached = this.cached(rows)
    const keys = cached === undefined ? [rows.head, rows.snapshot] : [rows.head]
    const [head, stored] = await getMany(this.#context.store, keys, call)
    const { version } = head!
    if (cached?.version === version) return cached
    const isRemoving = isRemovalMarker(head!.value)
    if (!head!.exists || isRemoving) {
      this.forget(rows)
      return {
        isolated: { take: () => ({ state: this.#isolator.initial() }) },
        length: 0,
        snapshotAt: 0,
        version,
        isRemoving,
      }
    }
    const { length, snapshotAt } = readHead(rows.head, head!.value)
    const found = cached === undefined ? this.#snapshot(rows, stored?.value) : resumed(cached)
    // Ignore a snapshot that includes more events than the head row counts: it was written between the two reads.
    const from = found !== undefined && found.length <= length ? found : undefined
    const isolated = this.isolate(await this.#replay(rows, { from, length, version }, call))
    // If there is no usable snapshot, reset `snapshotAt` to 0, so that a later append writes a new one.
    const isUnusable = cached === undefined ? found === undefined : cached.snapshotAt === 0
    return this.remember(rows, { isolated, length, version, snapshotAt: isUnusable ? 0 : snapshotAt })
  }

  /** Returns a copy of the cached state. A state that cannot be copied is rebuilt by replaying the stream's events. */
  stateOf(
    rows: StreamRows,
    { isolated, length, version }: Folded<State>,
    call: () => CallOptions,
  ): State | Promise<State> {
    const taken = isolated.take()
    return taken === undefined
      ? this.#replay(rows, { from: undefined, length, version }, call())
      : taken.state
  }

  /** Applies one event. A result of `undefined` is taken for a forgotten `return`, unless it is the initial state. */
  async evolve(state: State, event: Event): Promise<State> {
    const { name, evolve } = this.#fold
    const next = await evolve(state, event)
    if (next === undefined && !this.#mayBeUndefined)
      refuseArgument(
        `evolve of the event store ${name} returned undefined`,
        'return the state for every event, also after mutating it, or null for no state',
      )
    return next
  }

  async #replay(
    rows: StreamRows,
    {
      from,
      length,
      version,
    }: Pick<Folded<State>, 'length' | 'version'> & { readonly from: Start<State> | undefined },
    call: CallOptions,
  ): Promise<State> {
    const { versions } = this.#fold
    let { state, length: at } = from ?? { state: this.#isolator.initial(), length: 0 }
    // A removal or a failover can drop events that the cached state includes, so its last batch is read again.
    let unverified = at > 0 ? from?.cachedVersion : undefined
    const after = unverified === undefined ? at : at - 1
    for await (const batch of readBatches(this.#context.store, rows, { after, length, version }, call)) {
      const { first, events } = batch
      const last = first + events.length - 1
      if (unverified !== undefined) {
        if (last !== at || batch.version > unverified) break
        unverified = undefined
        continue
      }
      for (const { data } of events.slice(events.length - (last - at))) {
        state = await this.evolve(state, await versions.read(data))
      }
      at = last
    }
    return unverified === undefined ? state : this.#replay(rows, { from: undefined, length, version }, call)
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
