import type { Cursor } from '../../../ports/key-value/cursor.ts'
import type { CallOptions, Operation } from '../../../ports/key-value/key-value-store.ts'
import { limits } from '../../../ports/key-value/limits.ts'
import type { Version } from '../../../ports/key-value/version.ts'
import { type BlockContext, backoffTimers, sleep } from '../../core/block-context.ts'
import { hasCode, isTransient } from '../../core/classify-error.ts'
import { rangeOfRow } from '../../core/rows/await-row.ts'
import { waitForChange } from '../../core/rows/wait-for-change.ts'
import { type Footprint, invalidates } from './footprint.ts'
import { type PriorityEntry, type PriorityTables, TABLE_AGE_MS_MAX } from './priority-table.ts'

/** A run of at least this length is too expensive to start while it may still conflict. */
export const SLOW_RUN_MS = 100
/**
 * A waiter renews its entry after this time, plus `RENEW_MS_PER_ENTRY` for each other entry. The total rate of renewals
 * is therefore bounded, and a long queue does not slow the store down further.
 */
const RENEW_MS = 500
const RENEW_MS_PER_ENTRY = 100
/** An entry outlives its next renewal by this time, plus `RUN_ALLOWANCE` times the length of its transaction's run. */
const TTL_MARGIN_MS = 1_000
const RUN_ALLOWANCE = 1.5
const RELEASE_TIMEOUT_MS = 1_000

type Age = Pick<PriorityEntry, 'id' | 'timestamp'>
const byAge = (a: Age, b: Age): number => a.timestamp - b.timestamp || Number(a.id) - Number(b.id)

/** The timestamp of one contended transaction, and its entries in the priority tables. */
export class Priority {
  readonly #context: BlockContext
  readonly #tables: PriorityTables
  readonly #call: () => CallOptions
  readonly #id: string
  readonly #keyspaces = new Set<string>()
  /** Keyspaces in which the store refused an entry, such as those that this user may only read. */
  readonly #refused = new Set<string>()
  readonly #released = new AbortController()
  #timestamp: Version | undefined
  #writing: Promise<unknown> | undefined
  #runMs = 0
  #renewMs = RENEW_MS

  constructor(context: BlockContext, tables: PriorityTables, call: () => CallOptions) {
    this.#context = context
    this.#tables = tables
    this.#call = call
    this.#id = tables.takeId()
  }

  isYoungerThan(entry: PriorityEntry): boolean {
    if (entry.id === this.#id) return false
    return this.#timestamp === undefined || byAge(entry, { id: this.#id, timestamp: this.#timestamp }) < 0
  }

  /**
   * Announces the keys of the last run, which took `runMs`, and waits for the older transactions that conflict with
   * them. Returns false if nothing could be announced.
   */
  async awaitTurn(footprints: ReadonlyMap<string, Footprint>, runMs: number): Promise<boolean> {
    const { store, runtime } = this.#context
    const { signal } = this.#released
    this.#runMs = Math.max(this.#runMs, runMs)
    const isSlow = this.#runMs >= SLOW_RUN_MS
    try {
      const [from] = await Promise.all([store.cursor(this.#call()), this.#announce(footprints)])
      if (this.#timestamp === undefined) return false
      const announcedMs = runtime.clock.monotonicMs()
      let renewAtMs = announcedMs + this.#renewMs
      while (!signal.aborted) {
        const predecessor = await this.#predecessor(footprints)
        if (predecessor === undefined) break
        const hasEnded = await this.#awaitEnd(predecessor, from, renewAtMs - runtime.clock.monotonicMs())
        for (const keyspace of this.#keyspaces) this.#tables.of(keyspace).invalidate()
        // A fast run overlaps the next read of the tables. Its commit still checks them.
        if (hasEnded && !isSlow) break
        if (hasEnded || signal.aborted) continue
        await this.#announce(footprints)
        renewAtMs = runtime.clock.monotonicMs() + this.#renewMs
      }
      // Other processes commit until their copies of the tables show the entry.
      const unseenMs = announcedMs + 2 * TABLE_AGE_MS_MAX - runtime.clock.monotonicMs()
      if (isSlow && unseenMs > 0) await sleep(backoffTimers(runtime), unseenMs, signal)
      return true
    } catch (error) {
      // Ordering only decides when to run. If the store keeps failing, the next run reports that with its own outcome.
      if (!isTransient(error) && !hasCode(error, 'aborted'))
        for (const keyspace of footprints.keys()) this.#tables.of(keyspace).warn(error)
      return false
    }
  }

  /** The operations that release the priority. */
  get deletions(): Operation[] {
    return [...this.#keyspaces].map((keyspace) => this.#tables.of(keyspace).delete(this.#id))
  }

  /** Records that a commit has applied `deletions`. */
  onDeleted(): void {
    for (const keyspace of this.#keyspaces) this.#tables.of(keyspace).forget(this.#id)
    this.#keyspaces.clear()
  }

  async release(): Promise<void> {
    this.#released.abort()
    await Promise.allSettled([this.#writing])
    const operations = this.deletions
    if (operations.length > 0) {
      // Entries that cannot be deleted expire.
      await this.#context.store
        .commit({ operations }, { timeoutMs: RELEASE_TIMEOUT_MS })
        .catch(() => undefined)
    }
    this.onDeleted()
    this.#tables.returnId(this.#id)
  }

  #announce(footprints: ReadonlyMap<string, Footprint>): Promise<unknown> {
    return (this.#writing = this.#write([...footprints].filter(([keyspace]) => !this.#refused.has(keyspace))))
  }

  async #write(footprints: readonly (readonly [string, Footprint])[]): Promise<void> {
    if (footprints.length === 0) return
    const timeoutMs = this.#call().timeoutMs!
    const entryCount = Math.max(...footprints.map(([keyspace]) => this.#tables.of(keyspace).entries.length))
    this.#renewMs = RENEW_MS + RENEW_MS_PER_ENTRY * entryCount
    const neededMs = Math.min(this.#renewMs + TTL_MARGIN_MS + RUN_ALLOWANCE * this.#runMs, timeoutMs)
    const ttlMs = Math.max(Math.ceil(neededMs), limits.ttlMsMin)
    const operations = footprints.flatMap(([keyspace, footprint]) =>
      this.#tables.of(keyspace).put(this.#id, { ...footprint, timestamp: this.#timestamp, ttlMs }),
    )
    for (const [keyspace] of footprints) this.#keyspaces.add(keyspace)
    try {
      const result = await this.#context.store.commit({ operations }, { timeoutMs })
      if (result.committed) this.#timestamp ??= result.version
      for (const [keyspace] of footprints) this.#tables.of(keyspace).invalidate()
    } catch (error) {
      if (isTransient(error)) throw error
      if (footprints.length > 1) {
        for (const one of footprints) await this.#write([one])
        return
      }
      const [keyspace] = footprints[0]!
      this.#keyspaces.delete(keyspace)
      this.#refused.add(keyspace)
      this.#tables.of(keyspace).warn(error)
    }
  }

  /** The youngest of the older transactions that conflict with this one. */
  async #predecessor(footprints: ReadonlyMap<string, Footprint>): Promise<PriorityEntry | undefined> {
    const conflicting = [...footprints].map(async ([keyspace, own]) => {
      const table = this.#tables.of(keyspace)
      await table.refresh()
      return table.entries.filter((other) => invalidates(own, other) || invalidates(other, own))
    })
    const older = (await Promise.all(conflicting)).flat().filter((entry) => this.isYoungerThan(entry))
    return older.sort(byAge).at(-1)
  }

  async #awaitEnd({ key, version: seen }: PriorityEntry, from: Cursor, waitMs: number): Promise<boolean> {
    if (waitMs <= 0) return false
    const deleted = await waitForChange(this.#context, rangeOfRow(key), {
      from,
      waitMs,
      signal: this.#released.signal,
      isRelevant: ({ kind, version }) => kind === 'delete' && version > seen,
    })
    return deleted !== undefined
  }
}
