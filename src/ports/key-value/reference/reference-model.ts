import { compareBytes, equalBytes } from '../../../foundation/bytes.ts'
import { DureError } from '../../../foundation/errors.ts'
import { IndexKeys, isAccountedFor, markOf, trackableNameBytes } from '../change-marks.ts'
import type { ClaimedRow, ClaimRequest, ClaimResult } from '../claim.ts'
import { isClaimable, operationsOfMove, rangeOfSource } from '../claim-rows.ts'
import { type Cursor, cursorFromText } from '../cursor.ts'
import type {
  Append,
  CommitResult,
  Expiry,
  KeyRange,
  Operation,
  RangeComparison,
  RangeOptions,
  Stored,
  StoredRow,
  Transaction,
} from '../key-value-store.ts'
import type { FencingToken } from '../lease.ts'
import { limits } from '../limits.ts'
import { numberedKey } from '../numbered-key.ts'
import { remainingTtl } from '../row-expiry.ts'
import { refuseCursor } from '../validation.ts'
import { absent, type Version, versionFromNumber } from '../version.ts'
import type { Change } from '../watch.ts'
import { ManualClock, type ModelClock } from './manual-clock.ts'
import { copyOf, sameRequest } from './same-request.ts'
import { firstIndex, SortedList } from './sorted-list.ts'

/** How long a commit's idempotency key is remembered, as in the real engines. */
const ANSWER_KEEP_MS = 3_600_000

/** A row with its expiry time or lease, if it has one. */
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

/** A position in the change history: after `commit` complete commits and `ordinal` changes of the next one. */
export interface ChangePosition {
  readonly commit: number
  readonly ordinal: number
}

/**
 * The executable specification of a key-value store, which `testDure` also runs on. It keeps a sorted list of
 * rows and an array of all changes, and applies each call in one synchronous step. Several `ReferenceStore`s can share
 * one model; they validate the arguments.
 *
 * Expiry is processed at the start of each step and by a timer. Each expiry is a separate commit.
 */
export class ReferenceModel {
  readonly clock: ModelClock
  /** The number of rows and changes that scans have examined. Tests check that it grows linearly with the load. */
  examined = 0
  /** Rows are replaced and never mutated. */
  readonly #rows = new SortedList<Row>(byKey)
  readonly #rowsByExpiry = new SortedList<Row>(
    (left, right) => left.dueMs! - right.dueMs! || byKey(left, right),
  )
  readonly #rowsByLease = new Map<string, SortedList<Row>>()
  readonly #leases = new Map<string, ModelLease>()
  readonly #answers = new Map<
    string,
    { readonly transaction: Transaction; readonly result: CommitResult; readonly atMs: number }[]
  >()
  /** The last number assigned in each sequence. Entries are never decreased or removed. */
  readonly #lastNumbers = new Map<string, number>()
  #commits = 0
  #grants = 0
  /** Every change since `#compactedTo`, in order. */
  #changes: (Change & { readonly position: ChangePosition })[] = []
  #compactedTo: ChangePosition = { commit: 0, ordinal: 0 }
  readonly #listeners = new Set<() => void>()
  #alarm: { cancel(): void } | undefined
  /** The earliest time at which a row or lease may expire. Checks for expiry are skipped until then. */
  #nextDueMs = Number.POSITIVE_INFINITY
  #isExpirySuspended = false

  /** With the default clock, time never advances, so nothing expires. */
  constructor(clock: ModelClock = new ManualClock()) {
    this.clock = clock
  }

  /** Returns a copy on which commits can be tried. It has no change history, listeners or timers. */
  fork(): ReferenceModel {
    const fork = new ReferenceModel({ nowMs: () => this.clock.nowMs(), timer: () => ({ cancel() {} }) })
    fork.#rows.copyFrom(this.#rows)
    fork.#rowsByExpiry.copyFrom(this.#rowsByExpiry)
    for (const [id, rows] of this.#rowsByLease)
      fork.#rowsByLease.set(id, new SortedList(byKey).copyFrom(rows))
    for (const entry of this.#leases) fork.#leases.set(...entry)
    for (const entry of this.#answers) fork.#answers.set(...entry)
    for (const entry of this.#lastNumbers) fork.#lastNumbers.set(...entry)
    fork.#commits = this.#commits
    fork.#nextDueMs = this.#nextDueMs
    fork.#isExpirySuspended = this.#isExpirySuspended
    return fork
  }

  /** While suspended, expired rows and those of ended leases stay, as on an engine whose write lock is held. */
  suspendExpiry(isSuspended: boolean): void {
    this.#expireDue()
    this.#isExpirySuspended = isSuspended
    this.#expireDue()
  }

  get(key: Uint8Array): Stored {
    this.#expireDue()
    const row = this.#find(key)
    if (row === undefined) return { exists: false, value: undefined, version: absent }
    return { exists: true, value: row.value.slice(), version: row.version }
  }

  /**
   * Iterates over copies of up to `limit` rows of the range, as they are at the call. The order is ascending by key, or
   * descending if `reverse` is set.
   */
  rows(
    range: KeyRange,
    { limit, reverse, withExpiry }: Pick<RangeOptions, 'limit' | 'reverse' | 'withExpiry'> = {},
  ): Iterable<StoredRow> {
    this.#expireDue()
    return this.#copies(this.#inside(range, reverse), limit, withExpiry)
  }

  commit(transaction: Transaction): CommitResult {
    this.#expireDue()
    const { idempotencyKey } = transaction
    if (idempotencyKey === undefined) return this.#apply(transaction)
    const atMs = this.clock.nowMs()
    const answers = (this.#answers.get(idempotencyKey) ?? []).filter(
      (answer) => atMs < answer.atMs + ANSWER_KEEP_MS,
    )
    const answered = answers.find((answer) => sameRequest(answer.transaction, transaction))
    if (answered !== undefined) return answered.result
    if (answers.some(({ result }) => result.committed)) {
      throw new DureError(
        'invalid',
        `another request with the idempotency key "${idempotencyKey}" was committed before: use a new key for a new request`,
      )
    }
    const result = this.#apply(transaction)
    this.#answers.set(idempotencyKey, [...answers, { transaction: copyOf(transaction), result, atMs }])
    return result
  }

  claim(request: ClaimRequest): ClaimResult {
    this.#expireDue()
    const { comparisons = [], selections, label } = request
    const found = comparisons.map(({ key }) => this.#find(key)?.version ?? absent)
    if (comparisons.some(({ version }, i) => version !== found[i])) return { committed: false, found }
    const operations: Exclude<Operation, Append>[] = []
    let sizeBytes = 0
    const selected = selections.map(({ sources, limit }) => {
      const rows: ClaimedRow[] = []
      for (const source of sources) {
        for (const row of this.#inside(rangeOfSource(source))) {
          this.examined++
          if (!isClaimable(row, source, request)) continue
          if (rows.length === limit || sizeBytes >= limits.claimBytesMax) return { rows, mayHaveMore: true }
          rows.push({ key: row.key.slice(), value: row.value.slice() })
          operations.push(...operationsOfMove(row, source, label))
          sizeBytes += row.value.length
        }
      }
      return { rows, mayHaveMore: false }
    })
    return { committed: true, version: operations.length === 0 ? absent : this.#write(operations), selected }
  }

  grant(ttlMs: number): ModelLease {
    this.#expireDue()
    const token = ++this.#grants
    const lease = { id: `${token}`, token: token as FencingToken, ttlMs, dueMs: this.clock.nowMs() + ttlMs }
    this.#leases.set(lease.id, lease)
    this.#rowsByLease.set(lease.id, new SortedList<Row>(byKey))
    this.#expireBy(lease.dueMs)
    return lease
  }

  /** Extends a lease, by default by its time to live. Returns false if the lease no longer exists. */
  renew(id: string, forMs?: number): boolean {
    this.#expireDue()
    const lease = this.#leases.get(id)
    if (lease === undefined || lease.dueMs <= this.clock.nowMs()) return false
    const dueMs = this.clock.nowMs() + (forMs ?? lease.ttlMs)
    this.#leases.set(id, { ...lease, dueMs })
    this.#expireBy(dueMs)
    return true
  }

  revoke(id: string): void {
    this.#expireDue()
    if (this.#isExpirySuspended) this.renew(id, 0)
    else this.#endLease(id)
  }

  /** Returns the current position in the change history. */
  position(): ChangePosition {
    this.#expireDue()
    return { commit: this.#commits, ordinal: 0 }
  }

  cursor(position: ChangePosition): Cursor {
    return cursorFromText(`${position.commit}-${position.ordinal}`)
  }

  positionOf(cursor: Cursor): ChangePosition {
    const [, commit, ordinal] = /^(\d{1,15})-(\d{1,15})$/.exec(cursor) ?? refuseCursor(cursor)
    return { commit: Number(commit), ordinal: Number(ordinal) }
  }

  /**
   * Returns the first change in the range after a position. Throws `compacted` if that change may have been discarded.
   */
  next(range: KeyRange, after: ChangePosition): (Change & { readonly position: ChangePosition }) | undefined {
    this.#expireDue()
    if (isAfter(this.#compactedTo, after)) {
      throw new DureError(
        'compacted',
        'the changes after this cursor are no longer retained: call cursor(), read the range, and watch from there',
      )
    }
    const changes = this.#changes
    for (
      let at = firstIndex(changes, ({ position }) => isAfter(position, after));
      at < changes.length;
      at++
    ) {
      this.examined++
      if (isInside(changes[at]!.key, range)) return changes[at]
    }
    return undefined
  }

  /** Discards the change history so far, as a real store does with old changes. */
  compact(): void {
    this.#compactedTo = this.position()
    this.#changes = []
    this.#notifyListeners()
  }

  /** Calls `listener` after every commit and compaction. Returns a function that unsubscribes it. */
  listen(listener: () => void): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  #apply({ comparisons = [], ranges = [], operations }: Transaction): CommitResult {
    const found = comparisons.map(({ key }) => this.#find(key)?.version ?? absent)
    const holds =
      comparisons.every(({ version }, i) => version === found[i]) &&
      ranges.every((range) => this.#isUnchanged(range))
    if (!holds) return { committed: false, found }
    for (const operation of operations) {
      const id = operation.kind === 'delete' ? undefined : operation.lease?.id
      if (id !== undefined && !this.#leases.has(id)) {
        throw new DureError(
          'lease-lost',
          `the lease ${id} has ended, so nothing was written: acquire a new lease`,
        )
      }
    }
    const existed = operations.map(({ kind, key }) => kind !== 'append' && this.#find(key) !== undefined)
    const numbers = operations.map((operation) =>
      operation.kind === 'append' ? this.#assignNumbers(operation) : 0,
    )
    const version = this.#write(
      operations.map((operation, i) =>
        operation.kind === 'append'
          ? { ...operation, kind: 'put', key: numberedKey(operation.key, numbers[i]!) }
          : operation,
      ),
    )
    const hasNumbers = numbers.some((number) => number > 0)
    return { committed: true, version, existed, ...(hasNumbers && { numbers }) }
  }

  /** Assigns the next sequence numbers to an append, and returns the last of them. */
  #assignNumbers({ key, count = 1 }: Append): number {
    const sequence = key.join()
    const last = (this.#lastNumbers.get(sequence) ?? 0) + count
    this.#lastNumbers.set(sequence, last)
    return last
  }

  #isUnchanged({ from, to, rows }: RangeComparison): boolean {
    const present = [...this.#copies(this.#inside({ from, to }), rows.length + 1)]
    return (
      present.length === rows.length &&
      present.every(({ key, version }) =>
        rows.some((row) => equalBytes(row.key, key) && row.version === version),
      )
    )
  }

  /**
   * Applies a client's operations as one commit, adding a change mark for each row that they write without updating its
   * secondary indexes.
   */
  #write(operations: readonly Exclude<Operation, Append>[]): Version {
    const all = [...operations]
    for (const { kind, key } of operations) {
      const nameBytes = trackableNameBytes(key)
      if (nameBytes === 0 || (kind === 'delete' && this.#find(key) === undefined)) continue
      const keys = new IndexKeys(key.subarray(0, nameBytes))
      if (this.#find(keys.definitions) !== undefined && !isAccountedFor(keys, key, all))
        all.push({ kind: 'put', key: markOf(key), value: new Uint8Array(0) })
    }
    return this.#change(all)
  }

  /** Applies the operations as one commit. No other method modifies the rows. */
  #change(operations: readonly Exclude<Operation, Append>[]): Version {
    const commit = ++this.#commits
    const version = versionFromNumber(commit)
    let ordinal = 0
    for (const operation of operations) {
      const { kind } = operation
      const replaced = this.#find(operation.key)
      if (replaced !== undefined) for (const list of this.#listsOf(replaced)) list.delete(replaced)
      else if (kind === 'delete') continue
      const key = operation.key.slice()
      // The position immediately after this change: `commit - 1` complete commits, plus `ordinal` changes of this one.
      const position = { commit: commit - 1, ordinal: ++ordinal }
      const cursor = this.cursor(position)
      if (kind === 'put') {
        const value = operation.value.slice()
        const row = { key, value, version, ...this.#expiryOf(operation) }
        for (const list of this.#listsOf(row)) list.add(row)
        if (row.dueMs !== undefined) this.#expireBy(row.dueMs)
        this.#changes.push({ kind, key, value, version, cursor, position })
      } else {
        this.#changes.push({ kind, key, version, cursor, position })
      }
    }
    this.#notifyListeners()
    return version
  }

  #listsOf({ dueMs, lease }: Row): SortedList<Row>[] {
    if (dueMs !== undefined) return [this.#rows, this.#rowsByExpiry]
    return lease === undefined ? [this.#rows] : [this.#rows, this.#rowsByLease.get(lease)!]
  }

  #expiryOf({ ttlMs, lease }: Expiry): { dueMs?: number; lease?: string } {
    if (ttlMs !== undefined) return { dueMs: this.clock.nowMs() + ttlMs }
    return lease === undefined ? {} : { lease: lease.id }
  }

  #endLease(id: string): void {
    if (!this.#leases.delete(id)) return
    const rows = [
      ...this.#rowsByLease.get(id)!.between(
        () => true,
        () => false,
      ),
    ]
    if (rows.length > 0) this.#change(rows.map(({ key }) => ({ kind: 'delete', key })))
    this.#rowsByLease.delete(id)
  }

  /** Expires every lease and row that is due, earliest first. */
  #expireDue(): void {
    if (this.#isExpirySuspended || this.#nextDueMs > this.clock.nowMs()) return
    let first = this.#nextToExpire()
    for (; first !== undefined && first.dueMs! <= this.clock.nowMs(); first = this.#nextToExpire()) {
      if ('id' in first) this.#endLease(first.id)
      else this.#change([{ kind: 'delete', key: first.key }])
    }
    this.#nextDueMs = Number.POSITIVE_INFINITY
    this.#expireBy(first?.dueMs ?? Number.POSITIVE_INFINITY)
  }

  /** Schedules an expiry check at `dueMs`, unless an earlier check is already scheduled. */
  #expireBy(dueMs: number): void {
    if (dueMs >= this.#nextDueMs) return
    this.#nextDueMs = dueMs
    this.#alarm?.cancel()
    this.#alarm = this.clock.timer(dueMs - this.clock.nowMs(), () => {
      // Force the expiry check to run, because rounding may leave the clock a fraction of a millisecond short of the
      // due time.
      this.#nextDueMs = Number.NEGATIVE_INFINITY
      this.#expireDue()
    })
  }

  /** A lease expires before a row that is due at the same time. There are few leases, so they need no index. */
  #nextToExpire(): ModelLease | Row | undefined {
    let next: ModelLease | undefined
    for (const lease of this.#leases.values())
      if (next === undefined || lease.dueMs < next.dueMs) next = lease
    const row = this.#rowsByExpiry.first()
    return row !== undefined && (next === undefined || row.dueMs! < next.dueMs) ? row : next
  }

  #notifyListeners(): void {
    for (const listener of [...this.#listeners]) listener()
  }

  #find(key: Uint8Array): Row | undefined {
    const row = this.#rows.first((each) => compareBytes(each.key, key) >= 0)
    return row !== undefined && equalBytes(row.key, key) ? row : undefined
  }

  #inside({ from, to }: KeyRange, reverse?: boolean): Iterable<Row> {
    return this.#rows.between(
      ({ key }) => compareBytes(key, from) >= 0,
      ({ key }) => to !== undefined && compareBytes(key, to) >= 0,
      reverse,
    )
  }

  *#copies(rows: Iterable<Row>, limit: number | undefined, withExpiry = false): Generator<StoredRow> {
    let count = 0
    for (const { key, value, version, dueMs, lease } of rows) {
      if (count++ === limit) return
      this.examined++
      const row = { key: key.slice(), value: value.slice(), version }
      if (withExpiry && dueMs !== undefined) yield { ...row, ...remainingTtl(dueMs - this.clock.nowMs()) }
      else yield withExpiry && lease !== undefined ? { ...row, isLeased: true } : row
    }
  }
}

const byKey = (left: Row, right: Row): number => compareBytes(left.key, right.key)

const isInside = (key: Uint8Array, { from, to }: KeyRange): boolean =>
  compareBytes(key, from) >= 0 && (to === undefined || compareBytes(key, to) < 0)

const isAfter = (position: ChangePosition, other: ChangePosition): boolean =>
  position.commit > other.commit || (position.commit === other.commit && position.ordinal > other.ordinal)
