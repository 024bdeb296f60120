import { text, utf8 } from '../../../foundation/bytes.ts'
import type { Comparison, Operation } from '../../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import { absent, type Version } from '../../../ports/key-value/version.ts'
import type { BlockContext } from '../../core/block-context.ts'
import { hasCode, isTransient } from '../../core/classify-error.ts'
import { errorText } from '../../core/error-text.ts'
import { logOf } from '../../core/monitor.ts'
import { parseRow } from '../../core/rows/parse-row.ts'
import type { Footprint } from './footprint.ts'

/** How long a process uses its copy of a table before it reads the table again. */
export const TABLE_AGE_MS_MAX = 50
const READ_TIMEOUT_MS = 1_000
/** How long a process remembers that the store refused a request for a table. */
const REFUSAL_MS = 60_000
const TABLES_MAX = 1_000

interface EntryRow extends Footprint {
  /** Omitted by the first write of an entry, whose version is the timestamp. */
  readonly timestamp: Version | undefined
  readonly ttlMs: number
}

/** A transaction that has a timestamp. */
export interface PriorityEntry extends EntryRow {
  readonly id: string
  readonly key: Uint8Array
  readonly version: Version
  readonly timestamp: Version
}

/** This process's copy of the entries of one keyspace. DESIGN.md describes the rows. */
export class PriorityTable {
  /** Holds while no transaction has asked for priority in the keyspace. */
  readonly noFlag: Comparison
  isContended = false
  entries: readonly PriorityEntry[] = []
  readonly #context: BlockContext
  readonly #keyspace: string
  readonly #prefix: string
  #reading: Promise<void> | undefined
  #freshUntilMs = Number.NEGATIVE_INFINITY
  #separateUntilMs = Number.NEGATIVE_INFINITY

  constructor(context: BlockContext, keyspace: string) {
    this.#context = context
    this.#keyspace = keyspace
    this.#prefix = `+priority\0${keyspace}\0`
    this.noFlag = { key: utf8(this.#prefix), version: absent }
  }

  /** Whether one commit can include both `key` and the table's rows, without spanning partitions. */
  sharesCommitWith(key: Uint8Array): boolean {
    if (this.#context.store.prefersSharedCalls?.(key) === false) return false
    return this.#separateUntilMs <= this.#nowMs
  }

  /** Keeps the table's rows out of commits for a while, because the store refused that. */
  separate(): void {
    this.#separateUntilMs = this.#nowMs + REFUSAL_MS
  }

  /** Makes the next `refresh` read the store. */
  invalidate(): void {
    this.isContended = true
    this.#freshUntilMs = Number.NEGATIVE_INFINITY
    this.#reading = undefined
  }

  /** Reads the table, unless the copy is recent. It never rejects. */
  refresh(): Promise<void> | undefined {
    if (this.#reading !== undefined || this.#nowMs < this.#freshUntilMs) return this.#reading
    const finish = (entries: PriorityEntry[] | undefined, freshMs: number): void => {
      this.entries = entries ?? []
      // If the copy was invalidated during this read, the result serves only the callers that were waiting for it.
      if (this.#reading !== reading) return
      this.#reading = undefined
      this.isContended = entries !== undefined
      this.#freshUntilMs = this.#nowMs + freshMs
    }
    const reading: Promise<void> = this.#read().then(
      (entries) => finish(entries, TABLE_AGE_MS_MAX),
      (error: unknown) => {
        if (isTransient(error)) return finish(undefined, TABLE_AGE_MS_MAX)
        if (this.isContended) this.warn(error)
        this.separate()
        finish(undefined, REFUSAL_MS)
      },
    )
    return (this.#reading = reading)
  }

  put(id: string, row: EntryRow): Operation[] {
    // The flag must outlive every entry.
    const flagTtlMs = Math.max(row.ttlMs, ...this.entries.map(({ ttlMs }) => ttlMs))
    return [
      { kind: 'put', key: utf8(this.#prefix + id), value: utf8(JSON.stringify(row)), ttlMs: row.ttlMs },
      { kind: 'put', key: this.noFlag.key, value: utf8('true'), ttlMs: flagTtlMs },
    ]
  }

  delete(id: string): Operation {
    return { kind: 'delete', key: utf8(this.#prefix + id) }
  }

  /** Removes a deleted entry from the copy. */
  forget(id: string): void {
    this.entries = this.entries.filter((entry) => entry.id !== id)
  }

  warn(err: unknown): void {
    if (hasCode(err, 'closed')) return
    const where = `keyspace ${this.#keyspace.replace('\0', '/')}`
    logOf(this.#context).warnOnce(
      { event: 'transactions-unordered', where, err },
      `${where}: this process cannot order its contended transactions, so a slow transaction may time out: ${errorText(err)}`,
      this.#prefix,
    )
  }

  /** Returns undefined if the table has no rows, not even the flag. */
  async #read(): Promise<PriorityEntry[] | undefined> {
    let entries: PriorityEntry[] | undefined
    const rows = this.#context.store.range(prefixRange(this.noFlag.key), { timeoutMs: READ_TIMEOUT_MS })
    for await (const { key, value, version } of rows) {
      entries ??= []
      const id = text(key).slice(this.#prefix.length)
      if (id === '') continue
      const row = parseRow<EntryRow>(key, value, ({ reads, writes }) =>
        [writes, ...reads].every(Array.isArray),
      )
      entries.push({ ...row, id, key, version, timestamp: row.timestamp ?? version })
    }
    return entries
  }

  get #nowMs(): number {
    return this.#context.runtime.clock.monotonicMs()
  }
}

/** The priority tables that this process has used, and the ids of its entries. */
export class PriorityTables {
  readonly #context: BlockContext
  readonly #tables = new Map<string, PriorityTable>()
  readonly #freeIds: string[] = []

  constructor(context: BlockContext) {
    this.#context = context
  }

  of(keyspace: string): PriorityTable {
    let table = this.#tables.get(keyspace)
    if (table !== undefined) return table
    if (this.#tables.size >= TABLES_MAX) this.#tables.clear()
    table = new PriorityTable(this.#context, keyspace)
    this.#tables.set(keyspace, table)
    return table
  }

  /** Ids are reused, because on PostgreSQL the first watch of a key costs a write. */
  takeId(): string {
    return (
      this.#freeIds.pop() ?? String(Math.floor(this.#context.runtime.random.next() * Number.MAX_SAFE_INTEGER))
    )
  }

  returnId(id: string): void {
    this.#freeIds.push(id)
  }
}

/** Returns undefined if the store lacks a feature that timestamp ordering needs. */
export function priorityTablesFor(context: BlockContext): PriorityTables | undefined {
  const { commit, leases, watch } = context.store.guarantees
  return commit !== 'key' && leases && watch ? new PriorityTables(context) : undefined
}
