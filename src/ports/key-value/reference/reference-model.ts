import { compareBytes, equalBytes } from '../../../foundation/bytes.ts'
import { DureError } from '../../../foundation/errors.ts'
import { type Cursor, cursorFromText } from '../cursor.ts'
import type {
  Append,
  CommitResult,
  Expiry,
  KeyRange,
  Operation,
  RangeComparison,
  Stored,
  StoredRow,
  Transaction,
} from '../key-value-store.ts'
import type { FencingToken } from '../lease.ts'
import { numberedKey } from '../numbered-key.ts'
import { refuseCursor } from '../validation.ts'
import { absent, type Version, versionFromNumber } from '../version.ts'
import type { Change } from '../watch.ts'
import { ManualClock, type ModelClock } from './manual-clock.ts'
import { copyOf, sameRequest } from './same-request.ts'

/** A row, and when it goes by itself. */
interface Row extends StoredRow {
  readonly dueMs?: number
  readonly lease?: string
}

export interface ModelLease {
  readonly id: string
  readonly token: FencingToken
  readonly ttlMs: number
  readonly dueMs: number
}

/** After so many commits, and after so many changes of the next one. */
export interface ChangePosition {
  readonly commit: number
  readonly ordinal: number
}

/**
 * What a key-value store means, written to be read and not to be fast: a sorted list, a list of all changes, and one
 * step for each call. Several `ReferenceStore`s may share one. Arguments were validated before.
 *
 * Time passes at the beginning of each step, and when something is due: what goes by itself is a commit of its own.
 */
export class ReferenceModel {
  readonly clock: ModelClock
  /** In order of keys. Rows are replaced, never changed, so a copy of the list is a snapshot. */
  #rows: readonly Row[] = []
  readonly #leases = new Map<string, ModelLease>()
  readonly #answers = new Map<
    string,
    { readonly transaction: Transaction; readonly result: CommitResult }[]
  >()
  /** Of each sequence that was ever appended to; nothing lowers or forgets them. */
  readonly #lastNumbers = new Map<string, number>()
  #commits = 0
  #grants = 0
  /** Every change since `#compactedTo`, in order. */
  #changes: (Change & { readonly position: ChangePosition })[] = []
  #compactedTo: ChangePosition = { commit: 0, ordinal: 0 }
  readonly #listeners = new Set<() => void>()
  #alarm: { cancel(): void } | undefined

  /** Without a clock, time stands still. */
  constructor(clock: ModelClock = new ManualClock()) {
    this.clock = clock
  }

  get(key: Uint8Array): Stored {
    this.#passTime()
    const row = this.#find(key)
    if (row === undefined) return { exists: false, value: undefined, version: absent }
    return { exists: true, value: row.value.slice(), version: row.version }
  }

  /** The rows with `from` <= key < `to` as they are now. */
  rows(range: KeyRange): StoredRow[] {
    this.#passTime()
    return this.#rows
      .filter(({ key }) => isInside(key, range))
      .map(({ key, value, version }) => ({ key: key.slice(), value: value.slice(), version }))
  }

  commit(transaction: Transaction): CommitResult {
    this.#passTime()
    const { idempotencyKey } = transaction
    if (idempotencyKey === undefined) return this.#apply(transaction)
    const answers = this.#answers.get(idempotencyKey) ?? []
    const answered = answers.find((answer) => sameRequest(answer.transaction, transaction))
    if (answered !== undefined) return answered.result
    if (answers.some(({ result }) => result.committed)) {
      throw new DureError(
        'invalid',
        `another request with the idempotency key "${idempotencyKey}" was committed before: use a new key for a new request`,
      )
    }
    const result = this.#apply(transaction)
    this.#answers.set(idempotencyKey, [...answers, { transaction: copyOf(transaction), result }])
    return result
  }

  grant(ttlMs: number): ModelLease {
    this.#passTime()
    const token = ++this.#grants
    const lease = { id: `${token}`, token: token as FencingToken, ttlMs, dueMs: this.clock.nowMs() + ttlMs }
    this.#leases.set(lease.id, lease)
    this.#setAlarm()
    return lease
  }

  /** Whether the lease is there and lives on. */
  renew(id: string): boolean {
    this.#passTime()
    const lease = this.#leases.get(id)
    if (lease === undefined) return false
    this.#leases.set(id, { ...lease, dueMs: this.clock.nowMs() + lease.ttlMs })
    this.#setAlarm()
    return true
  }

  revoke(id: string): void {
    this.#passTime()
    this.#endLease(id)
  }

  /** The place of now. */
  position(): ChangePosition {
    this.#passTime()
    return { commit: this.#commits, ordinal: 0 }
  }

  cursor(position: ChangePosition): Cursor {
    return cursorFromText(`${position.commit}-${position.ordinal}`)
  }

  positionOf(cursor: Cursor): ChangePosition {
    const [, commit, ordinal] = /^(\d{1,15})-(\d{1,15})$/.exec(cursor) ?? refuseCursor(cursor)
    return { commit: Number(commit), ordinal: Number(ordinal) }
  }

  /** The first change of the range after a place, and its own place. Throws `compacted` when that may be gone. */
  next(range: KeyRange, after: ChangePosition): (Change & { readonly position: ChangePosition }) | undefined {
    this.#passTime()
    if (isAfter(this.#compactedTo, after)) {
      throw new DureError(
        'compacted',
        'the changes after this cursor are no longer kept: take a new cursor(), read the range, and watch from there',
      )
    }
    return this.#changes.find(({ key, position }) => isAfter(position, after) && isInside(key, range))
  }

  /** Forgets all changes so far, as a store does with old ones. */
  compact(): void {
    this.#compactedTo = this.position()
    this.#changes = []
    this.#tell()
  }

  /** `heard` is called after everything that may interest a watch. Answers with how to stop that. */
  listen(heard: () => void): () => void {
    this.#listeners.add(heard)
    return () => this.#listeners.delete(heard)
  }

  #apply({ comparisons = [], ranges = [], operations }: Transaction): CommitResult {
    const found = comparisons.map(({ key }) => this.#find(key)?.version ?? absent)
    const holds =
      comparisons.every(({ version }, i) => version === found[i]) &&
      ranges.every((range) => this.#isAsRead(range))
    if (!holds) return { committed: false, found }
    for (const operation of operations) {
      const id = operation.kind === 'delete' ? undefined : operation.lease?.id
      if (id !== undefined && !this.#leases.has(id)) {
        throw new DureError('lease-lost', `the lease ${id} is gone: nothing was written; take a new lease`)
      }
    }
    const existed = operations.map(({ kind, key }) => kind !== 'append' && this.#find(key) !== undefined)
    const numbers = operations.map((operation) => (operation.kind === 'append' ? this.#count(operation) : 0))
    const version = this.#change(
      operations.map((operation, i) =>
        operation.kind === 'append'
          ? { ...operation, kind: 'put', key: numberedKey(operation.key, numbers[i]!) }
          : operation,
      ),
    )
    const hasNumbers = numbers.some((number) => number > 0)
    return { committed: true, version, existed, ...(hasNumbers && { numbers }) }
  }

  /** The last of the numbers that an append is given. */
  #count({ key, count = 1 }: Append): number {
    const sequence = key.join()
    const last = (this.#lastNumbers.get(sequence) ?? 0) + count
    this.#lastNumbers.set(sequence, last)
    return last
  }

  #isAsRead({ from, to, rows }: RangeComparison): boolean {
    const present = this.#rows.filter(({ key }) => isInside(key, { from, to }))
    return (
      present.length === rows.length &&
      present.every(({ key, version }) =>
        rows.some((row) => equalBytes(row.key, key) && row.version === version),
      )
    )
  }

  /** The one place where rows change. */
  #change(operations: readonly Exclude<Operation, Append>[]): Version {
    const commit = ++this.#commits
    const version = versionFromNumber(commit)
    let ordinal = 0
    for (const operation of operations) {
      const { kind } = operation
      const others = this.#rows.filter(({ key }) => !equalBytes(key, operation.key))
      if (kind === 'delete' && others.length === this.#rows.length) continue
      const key = operation.key.slice()
      // The place right after the change: that of `n` changes of this commit, which is the one after `commit - 1`.
      const position = { commit: commit - 1, ordinal: ++ordinal }
      const cursor = this.cursor(position)
      if (kind === 'put') {
        const value = operation.value.slice()
        others.push({ key, value, version, ...this.#ending(operation) })
        others.sort((left, right) => compareBytes(left.key, right.key))
        this.#changes.push({ kind, key, value, version, cursor, position })
      } else {
        this.#changes.push({ kind, key, version, cursor, position })
      }
      this.#rows = others
    }
    this.#setAlarm()
    this.#tell()
    return version
  }

  #ending({ ttlMs, lease }: Expiry): { dueMs?: number; lease?: string } {
    if (ttlMs !== undefined) return { dueMs: this.clock.nowMs() + ttlMs }
    return lease === undefined ? {} : { lease: lease.id }
  }

  #endLease(id: string): void {
    if (!this.#leases.delete(id)) return
    const rows = this.#rows.filter(({ lease }) => lease === id)
    if (rows.length > 0) this.#change(rows.map(({ key }) => ({ kind: 'delete', key })))
  }

  /** Everything that is due happens, the longest due first. */
  #passTime(): void {
    for (;;) {
      const [first] = this.#dues().filter(({ dueMs }) => dueMs <= this.clock.nowMs())
      if (first === undefined) return
      if ('id' in first) this.#endLease(first.id)
      else this.#change([{ kind: 'delete', key: first.key }])
    }
  }

  #setAlarm(): void {
    this.#alarm?.cancel()
    const [first] = this.#dues()
    const delayMs = first === undefined ? undefined : first.dueMs - this.clock.nowMs()
    this.#alarm = delayMs === undefined ? undefined : this.clock.timer(delayMs, () => this.#passTime())
  }

  #dues(): ((ModelLease | Row) & { readonly dueMs: number })[] {
    const rows = this.#rows.filter((row): row is Row & { dueMs: number } => row.dueMs !== undefined)
    return [...this.#leases.values(), ...rows].sort((left, right) => left.dueMs - right.dueMs)
  }

  #tell(): void {
    for (const heard of [...this.#listeners]) heard()
  }

  #find(key: Uint8Array): Row | undefined {
    return this.#rows.find((row) => equalBytes(row.key, key))
  }
}

const isInside = (key: Uint8Array, { from, to }: KeyRange): boolean =>
  compareBytes(key, from) >= 0 && (to === undefined || compareBytes(key, to) < 0)

const isAfter = (position: ChangePosition, other: ChangePosition): boolean =>
  position.commit > other.commit || (position.commit === other.commit && position.ordinal > other.ordinal)
