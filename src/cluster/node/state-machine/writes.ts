import { mark } from '../../../foundation/marks.ts'
import { isChunkKey } from '../../../ports/key-value/blob-keys.ts'
import { type Version, versionFromNumber } from '../../../ports/key-value/version.ts'
import { encodeSeal, isSealKey } from '../../../protocols/partitions/seal.ts'
import type { Table } from '../../storage/table/table.ts'
import type {
  ClaimCommand,
  CommandOperation,
  CommandResult,
  CommitCommand,
  RowOperation,
} from '../../wire/command/command.ts'
import type { Keyspaces } from './catalog/keyspaces.ts'
import { type OwnedKeyRange, refusalOf } from './catalog/owned-key-range.ts'
import type { Users } from './catalog/users.ts'
import { applyClaim } from './claims.ts'
import { numberAppends, numbered } from './commit/append-numbering.ts'
import { ComparedRows, rowBefore } from './commit/compared-rows.ts'
import type { LinkedKeyspaces } from './commit/linked-keyspaces.ts'
import type { LockedKeys } from './commit/locked-keys.ts'
import { rangeMatches } from './commit/range-comparison.ts'
import type { TrackedKeyspaces } from './commit/tracked-keyspaces.ts'
import { attachmentOf, type Expiry } from './expiry/expiry.ts'
import { rowAttachment, userRowValue } from './row.ts'
import type { Work } from './work.ts'

const noValue = new Uint8Array(0)

/** The parts of the state machine that a write reads or updates; see `StateMachine`. */
interface WritesDependencies {
  readonly table: Table
  readonly ownedRange: OwnedKeyRange
  readonly keyspaces: Keyspaces
  readonly users: Users
  readonly lockedKeys: LockedKeys | undefined
  readonly tracked: TrackedKeyspaces | undefined
  readonly linked: LinkedKeyspaces | undefined
  readonly expiry: Expiry
  readonly logTimeMs: () => number
}

/** Applies commits and claims to the rows, after the state machine has run expiry and ruled out a duplicate. */
export class Writes {
  readonly #table: Table
  readonly #ownedRange: OwnedKeyRange
  readonly #keyspaces: Keyspaces
  readonly #users: Users
  readonly #lockedKeys: LockedKeys | undefined
  readonly #tracked: TrackedKeyspaces | undefined
  readonly #linked: LinkedKeyspaces | undefined
  readonly #expiry: Expiry
  readonly #logTimeMs: () => number

  constructor(dependencies: WritesDependencies) {
    this.#table = dependencies.table
    this.#ownedRange = dependencies.ownedRange
    this.#keyspaces = dependencies.keyspaces
    this.#users = dependencies.users
    this.#lockedKeys = dependencies.lockedKeys
    this.#tracked = dependencies.tracked
    this.#linked = dependencies.linked
    this.#expiry = dependencies.expiry
    this.#logTimeMs = dependencies.logTimeMs
  }

  claim(command: ClaimCommand, work: Work): CommandResult {
    const keyspaces = this.#ownedRange === this.#keyspaces ? this.#keyspaces : undefined
    const operate = this.#operate.bind(this)
    return applyClaim(
      { table: this.#table, keyspaces, tracked: this.#tracked, linked: this.#linked, operate },
      command,
      work,
    )
  }

  commit(command: CommitCommand, work: Work): CommandResult {
    const { comparisons, ranges, operations } = command
    // Refuse a write to a leaderless or primary-replica keyspace, because rows written to this group would never be
    // read. The sender routed it here because it did not know the keyspace's settings yet.
    if (
      !this.#ownedRange.isPartition &&
      operations.some(({ key }) => this.#keyspaces.isStoredElsewhere(key))
    ) {
      return {
        kind: 'invalid',
        message: 'the keyspace was created with other replication settings during this write: retry',
      }
    }
    const elsewhere = refusalOf(this.#ownedRange, command)
    if (elsewhere !== undefined) return { kind: 'elsewhere', message: elsewhere }
    const refusal = this.#lockedKeys?.refusalOf(command)
    if (refusal !== undefined) return refusal
    const expiring = this.#expiry.shared ? undefined : this.#lockedKeys?.refusalOfExpiring(command)
    if (expiring !== undefined) return expiring
    if (comparisons.length > 0 || ranges !== undefined) {
      work.compared = new ComparedRows(this.#table, comparisons)
      if (!work.compared.hold || ranges?.some((range) => !rangeMatches(this.#table, range))) {
        mark('state-machine/comparison-failed')
        return { kind: 'comparison-failed', found: work.compared.found }
      }
    }
    if (operations.some(({ kind }) => kind === 'append')) return this.#commitNumbered(operations, work)
    return this.#operateAll(operations as readonly RowOperation[], work)
  }

  /** Numbers the appends, and then applies each as a put. */
  #commitNumbered(operations: readonly CommandOperation[], work: Work): CommandResult {
    const numbering = numberAppends(this.#table, operations)
    if (numbering === undefined) return { kind: 'invalid', message: 'a sequence has no numbers left' }
    const { numbers, changes } = numbering
    const rowOperations = operations.map((operation, i) =>
      operation.kind === 'append' ? numbered(operation, numbers[i]!) : operation,
    )
    const result = this.#operateAll(rowOperations, work)
    if (result.kind !== 'committed') return result
    for (const change of changes) work.changes.push(change)
    work.numbers = numbers
    const existed = result.existed.map((existedBefore, i) => existedBefore && numbers[i] === 0)
    return { ...result, existed, numbers }
  }

  #operateAll(operations: readonly RowOperation[], work: Work): CommandResult {
    const refusal =
      this.#expiry.refusalOf(operations, this.#logTimeMs()) ?? this.#tracked?.refusalOf(operations)
    if (refusal !== undefined) return refusal
    this.#expiry.removeFreed(operations, this.#logTimeMs(), work)
    const version = versionFromNumber(work.index)
    const existed: boolean[] = []
    for (const operation of operations) {
      const existedBefore = this.#operate(this.#sealing(operation, work), version, work)
      existed.push(existedBefore)
      // Chunks stay out of the feed, because one upload would displace the history of every watch.
      if (existedBefore || operation.kind === 'put') work.commits ||= !isChunkKey(operation.key)
      else (work.missed ??= []).push(existed.length - 1)
    }
    work.marks = this.#tracked?.marksFor(operations, existed)
    if (work.marks !== undefined)
      for (const { key } of work.marks) this.#operate({ kind: 'put', key, value: noValue }, version, work)
    this.#linked?.stampOperations(operations, work)
    return { kind: 'committed', version, existed }
  }

  /**
   * Seals this partition for a split if `operation` writes the seal row. The row lists the voters at this log index.
   */
  #sealing(operation: RowOperation, { voters }: Work): RowOperation {
    if (this.#lockedKeys === undefined || operation.kind === 'delete' || !isSealKey(operation.key))
      return operation
    this.#ownedRange.isSealed = true
    return { ...operation, value: encodeSeal(voters) }
  }

  /** Applies one operation. Returns whether the key existed. */
  #operate(operation: RowOperation, version: Version, { changes, compared }: Work): boolean {
    const { rowKey: key, head: before } =
      compared?.before(operation.key) ?? rowBefore(this.#table, operation.key)
    const value = operation.kind === 'put' ? operation.value : undefined
    if (!this.#ownedRange.isPartition) {
      this.#keyspaces.changed(operation.key, value, version)
      this.#users.changed(operation.key, value)
      this.#tracked?.changed(operation.key, value !== undefined)
      this.#linked?.changed(operation.key)
    }
    this.#lockedKeys?.changed(operation.key, value !== undefined)
    const detached = before === undefined ? undefined : rowAttachment(before)
    if (detached !== undefined) this.#expiry.detach(operation.key, detached, changes)
    if (operation.kind === 'delete') {
      changes.push({ key, value: undefined })
    } else {
      const attachment = attachmentOf(operation, this.#logTimeMs()) ?? this.#expiry.intended(operation.key)
      changes.push({ key, value: userRowValue(version, operation.value, attachment) })
      if (attachment !== undefined) this.#expiry.attach(operation.key, attachment, changes)
    }
    return before !== undefined
  }
}
