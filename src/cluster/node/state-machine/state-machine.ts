import { unreachable } from '../../../foundation/assert.ts'
import { DureError } from '../../../foundation/errors.ts'
import { type LeaseId, type LogIndex, leaseId, sessionId } from '../../../foundation/ids.ts'
import type { Stored } from '../../../ports/key-value/key-value-store.ts'
import type { FencingToken } from '../../../ports/key-value/lease.ts'
import {
  formatError,
  STORE_FORMAT,
  type StoredFormat,
  UNNUMBERED_FORMAT,
} from '../../../ports/key-value/store-format.ts'
import { absent } from '../../../ports/key-value/version.ts'
import { sealKey } from '../../../protocols/partitions/seal.ts'
import type { MembershipChange } from '../../../protocols/raft/membership.ts'
import type { Row, RowChange, Table, TablePosition } from '../../storage/table/table.ts'
import { decodeCommand } from '../../wire/command/codec.ts'
import type {
  ClaimCommand,
  Command,
  CommandResult,
  CommitCommand,
  GrantLeaseCommand,
  KeepLeasesCommand,
} from '../../wire/command/command.ts'
import { UnknownCommandError } from '../../wire/command/unknown-command-error.ts'
import {
  CHANGE_TRACKING_VERSION,
  EXPIRY_VERSION,
  LINK_STAMPS_VERSION,
  PARTITIONS_VERSION,
  PROTOCOL_VERSION_MAX,
  SHARED_LEASES_VERSION,
  UNRECORDED_VERSION,
} from '../../wire/protocol-version.ts'
import { Keyspaces } from './catalog/keyspaces.ts'
import { Members } from './catalog/members.ts'
import type { OwnedKeyRange } from './catalog/owned-key-range.ts'
import { Users } from './catalog/users.ts'
import { withoutRows, withRows } from './claims.ts'
import { LinkedKeyspaces } from './commit/linked-keyspaces.ts'
import { LockedKeys } from './commit/locked-keys.ts'
import { TrackedKeyspaces } from './commit/tracked-keyspaces.ts'
import { IdempotencyRecords } from './deduplication/idempotency.ts'
import { Sessions } from './deduplication/sessions.ts'
import { Expiry } from './expiry/expiry.ts'
import { LEASES_MAX } from './expiry/leases.ts'
import { ChangeFeed, type FeedBounds, type FeedLog, feedBounds } from './feed/change-feed.ts'
import { encodeExtra } from './feed/feed-entry.ts'
import { rowContent, rowVersion, space, userRowKey, viewOf } from './row.ts'
import { decodeVersionRow, versionRow, versionRowKey } from './version-row.ts'
import { newWork, type Work } from './work.ts'
import { Writes } from './writes.ts'

const writtenByNewer = (index: LogIndex, cause: UnknownCommandError): DureError =>
  new DureError(
    'data-directory',
    `the log's entry ${index} was written by a newer version of Dure (${cause.message}): update this node, and it resumes where it stopped`,
    { cause },
  )

const logTimeKey = new Uint8Array([space.time])
const unnumbered: StoredFormat = { format: UNNUMBERED_FORMAT, isMigrating: false }

/** The state machine's limits. They affect the replicated state, so they must be the same on every node. */
export interface StateMachineBounds {
  readonly feed: FeedBounds
  /** The maximum number of expired leases and keys that one entry removes. */
  readonly expiredPerEntryMax: number
  /** The log time after which an idle session expires (default `SESSION_IDLE_MS_MAX`). */
  readonly sessionIdleMsMax?: number
  /** Whether client sessions are opened in another group's log. */
  readonly acceptsExternalSessions?: boolean
  /** Defaults to `LEASES_MAX`. */
  readonly leasesMax?: number
  /** Whether log time also passes while the node is stopped; see `ClosedTime`. */
  readonly hasClosedTime?: boolean
}

export const stateMachineBounds: StateMachineBounds = { feed: feedBounds, expiredPerEntryMax: 256 }

/**
 * The replicated state machine, which applies commands to rows and returns their results. It is deterministic: all
 * nodes that apply the same log entries have the same rows and results. Even an invalid command has a result, but a
 * command from a newer Dure version stops the node.
 *
 * A key's version is the index of the log entry that wrote it, so it increases with every write.
 */
export class StateMachine {
  readonly #table: Table
  readonly #knownVersion: number
  readonly #hasClosedTime: boolean
  readonly #sessions: Sessions
  readonly #idempotency: IdempotencyRecords
  readonly members = new Members()
  readonly keyspaces = new Keyspaces()
  readonly users = new Users()
  /** The keys that this group owns. The system group owns every key that is not assigned to another group. */
  readonly ownedRange: OwnedKeyRange
  /**
   * The keys locked by cross-partition transactions. Undefined in the system group, which needs no locks: its part of a
   * transaction is applied in the same commit that decides the transaction.
   */
  readonly lockedKeys: LockedKeys | undefined
  /** The keyspaces with secondary indexes. Set only in the system group. */
  readonly #tracked: TrackedKeyspaces | undefined
  /** The keyspaces that are replicated to other clusters. Set only in the system group. */
  readonly #linked: LinkedKeyspaces | undefined
  /** The protocol version before any entry raised it. */
  readonly #firstProtocolVersion: number
  readonly #expiry: Expiry
  readonly #writes: Writes
  /** The recent changes, which watches read. */
  readonly feed: ChangeFeed
  /** The highest timestamp of any applied command. It is not wall-clock time, and never decreases. */
  #logTimeMs = 0
  #protocolVersion: number = UNRECORDED_VERSION
  #storeFormat: StoredFormat | undefined

  /**
   * `log` is the Raft log recovered at startup, which is needed to load the change feed (see `ChangeFeed`).
   * `knownVersion` is the newest protocol version that this node can apply. `partition` is the key range that the group
   * owns, and is omitted for the system group.
   */
  constructor(
    table: Table,
    bounds: StateMachineBounds = stateMachineBounds,
    log?: FeedLog,
    knownVersion = PROTOCOL_VERSION_MAX,
    partition?: OwnedKeyRange,
  ) {
    this.#table = table
    this.ownedRange = partition ?? this.keyspaces
    this.lockedKeys = partition && new LockedKeys(table)
    this.#tracked = partition ? undefined : new TrackedKeyspaces(table)
    this.#linked = partition ? undefined : new LinkedKeyspaces(table)
    this.#firstProtocolVersion = partition === undefined ? UNRECORDED_VERSION : PARTITIONS_VERSION
    this.#knownVersion = knownVersion
    this.#hasClosedTime = bounds.hasClosedTime === true
    this.feed = new ChangeFeed(bounds.feed)
    this.#sessions = new Sessions(bounds.sessionIdleMsMax, bounds.acceptsExternalSessions)
    this.#idempotency = new IdempotencyRecords(table)
    const held = partition?.isPartition && this.lockedKeys
    this.#expiry = new Expiry(table, bounds.expiredPerEntryMax, bounds.leasesMax ?? LEASES_MAX, held)
    this.#writes = new Writes({
      table,
      ownedRange: this.ownedRange,
      keyspaces: this.keyspaces,
      users: this.users,
      lockedKeys: this.lockedKeys,
      tracked: this.#tracked,
      linked: this.#linked,
      expiry: this.#expiry,
      logTimeMs: () => this.#logTimeMs,
    })
    this.reload(log)
  }

  get sessionCount(): number {
    return this.#sessions.size
  }

  get idempotencyRecordCount(): number {
    return this.#idempotency.size
  }

  /** Includes expired leases that have not been removed yet. */
  get leaseCount(): number {
    return this.#expiry.leases.size
  }

  get logTimeMs(): number {
    return this.#logTimeMs
  }

  /** Whether any keyspace is replicated to another cluster. */
  get hasLinks(): boolean {
    return this.#linked?.hasLinks === true
  }

  /** The row that stores log time. A partition that replaces this one starts with it. */
  get timeRow(): Row {
    return this.#expiry.closedTime.timeRow(this.#logTimeMs)
  }

  /** The cluster's protocol version. The log holds no command newer than this. */
  get protocolVersion(): number {
    return this.#protocolVersion
  }

  /** The format of the rows of the blocks. Only that of the system group has a meaning. */
  get storeFormat(): StoredFormat {
    return this.#storeFormat ?? unnumbered
  }

  /** The log time at which the next lease or key expires; undefined if nothing can expire. */
  get nextDueMs(): number | undefined {
    return this.ownedRange.isSealed ? undefined : this.#expiry.nextDueMs
  }

  /**
   * Loads the state from the table, at startup and after installing a snapshot. Throws `data-directory` if
   * the cluster uses a newer protocol version, whose entries this node could not apply correctly.
   */
  reload(log?: FeedLog): void {
    this.#sessions.load(this.#table)
    this.members.load(this.#table)
    this.keyspaces.load(this.#table)
    this.lockedKeys?.load()
    this.#tracked?.load()
    this.#linked?.load()
    if (this.lockedKeys !== undefined) this.ownedRange.isSealed = this.get(sealKey).exists
    this.users.load(this.#table)
    this.#expiry.load()
    this.feed.load(this.#table, log)
    const time = this.#table.get(logTimeKey)
    this.#logTimeMs = time === undefined ? 0 : viewOf(time).getFloat64(0)
    this.#expiry.closedTime.load(time)
    const row = this.#table.get(versionRowKey)
    const versions = row && decodeVersionRow(row)
    this.#protocolVersion = versions?.protocol ?? this.#firstProtocolVersion
    this.#storeFormat = versions?.store
    if (this.storeFormat.format > STORE_FORMAT) throw formatError('the data directory', this.storeFormat)
    if (this.#protocolVersion > this.#knownVersion) throw this.#rowsOfNewer()
    this.#idempotency.load(this.#protocolVersion)
    this.#useProtocol(this.#protocolVersion)
  }

  get(key: Uint8Array): Stored {
    const row = this.#table.get(userRowKey(key))
    if (row === undefined) return { exists: false, value: undefined, version: absent }
    return { exists: true, value: rowContent(row), version: rowVersion(row) }
  }

  get expiry(): Pick<Expiry, 'leases' | 'shared' | 'isOverdue'> {
    return this.#expiry
  }

  keysOf(lease: LeaseId): Iterable<Uint8Array> {
    return this.#expiry.keysOf(lease)
  }

  /**
   * Applies the command at `position.index`. Its rows and the position become visible atomically. The feed
   * retains `data`, which must not change afterwards. Errors change nothing and are fatal to the node:
   * `data-directory` for a command of a newer version, `corrupt` for a damaged row.
   */
  apply(data: Uint8Array, position: TablePosition): CommandResult {
    const work = newWork(data, position)
    const result = this.#run(work)
    if (work.commits || work.removed.length > 0 || work.stamps !== undefined) {
      const commit = work.commits ? data : undefined
      this.feed.append(work.index, encodeExtra(work), commit, work.changes)
    }
    this.feed.passed(data.length)
    this.#table.commit(work.changes, position)
    this.#linked?.end(work)
    return result
  }

  /** Applies a membership change: records the addresses of added members, and bars removed members permanently. */
  changeMembership(change: MembershipChange, position: TablePosition): void {
    this.feed.passed(0)
    this.#table.commit(this.members.apply(change, position.index, this.protocolVersion), position)
    this.keyspaces.onChange()
  }

  /** Advances past an entry without a command (a no-op), with which each leader begins. */
  skip(position: TablePosition): void {
    // The log of an earlier release must be replayed as that release applied it.
    this.#expiry.closedTime.isReopened = this.#hasClosedTime && this.#protocolVersion >= EXPIRY_VERSION
    this.feed.passed(0)
    this.#table.commit([], position)
  }

  /**
   * Writes the in-memory state to the table. Call it right before a flush starts, with no entry applied in between.
   * Returns the index after which the log must be retained once the flush is durable, or undefined if the table does
   * not depend on the log. The retained part is at most `logBytesMax` bytes.
   */
  prepareFlush(logBytesMax = Number.POSITIVE_INFINITY): LogIndex | undefined {
    const changes = this.#sessions.writeDirty()
    for (const change of this.#expiry.leases.writeDirty()) changes.push(change)
    for (const change of this.feed.writeDirty(logBytesMax)) changes.push(change)
    changes.push(this.timeRow)
    this.#table.commit(changes, this.#table.position)
    return this.feed.logNeededAfter
  }

  #run(work: Work): CommandResult {
    let command: Command
    try {
      command = decodeCommand(work.data)
    } catch (error) {
      // Skipping the command would make this replica diverge silently, so stop the node instead.
      if (error instanceof UnknownCommandError) throw writtenByNewer(work.index, error)
      // A malformed command of a known kind should not occur, because leaders validate commands. Rejecting it is safe:
      // every Dure version does the same, so replicas do not diverge.
      if (error instanceof DureError) return { kind: 'invalid', message: error.message }
      throw error
    }
    if (this.ownedRange.isSealed) return this.respondWhenSealed(command)
    this.#expiry.closedTime.advance(command.logTimeMs - this.#logTimeMs)
    if (command.logTimeMs > this.#logTimeMs) this.#logTimeMs = command.logTimeMs
    this.#linked?.begin(command.logTimeMs)
    // The clock is set before expiry runs, because the end of a lease is stamped.
    if (command.kind === 'set-wall-clock') this.#linked?.setWallClock(command.wallMs, work)
    if (this.#expiry.isDue(this.#logTimeMs)) this.#expire(work)
    switch (command.kind) {
      case 'commit':
      case 'claim':
      case 'grant-lease':
        return this.#once(command, work)
      case 'open-session': {
        const session = sessionId(work.index)
        if (!this.#sessions.open(session, this.#logTimeMs, this.#protocolVersion))
          return { kind: 'overloaded' }
        return { kind: 'session-opened', session }
      }
      case 'keep-leases':
        return this.#keepLeases(command)
      case 'end-lease':
        return this.#endLease(command.lease, work)
      case 'end-session':
        return { kind: 'session-ended', existed: this.#sessions.end(command.session) }
      case 'raise-protocol':
        this.#raiseProtocol(command.version, work)
        return { kind: 'time-advanced' }
      case 'found-cluster':
        this.#raiseProtocol(command.version, work)
        this.#raiseFormat({ format: command.format, isMigrating: false }, work)
        return { kind: 'time-advanced' }
      case 'set-format':
        this.#raiseFormat(command, work)
        return { kind: 'time-advanced' }
      case 'advance-time':
      case 'compare-copies':
      case 'set-wall-clock':
        return { kind: 'time-advanced' }
      default:
        return unreachable(command)
    }
  }

  /**
   * Answers a command sent to a partition that is sealed (frozen by a split). A retry of a write from before the split
   * gets its stored result. Any other write is refused with `elsewhere`, and has no effect.
   */
  respondWhenSealed(command: Command): CommandResult {
    const moved = { kind: 'elsewhere', message: this.ownedRange.refusal(sealKey)! } as const
    switch (command.kind) {
      case 'commit':
      case 'grant-lease':
        return (
          (command.session !== 0 && this.#sessions.responseTo(command.session, command.sequence)) || moved
        )
      case 'advance-time':
      case 'compare-copies':
      case 'raise-protocol':
        return { kind: 'time-advanced' }
      default:
        return moved
    }
  }

  #rowsOfNewer(): DureError {
    return new DureError(
      'data-directory',
      `the rows of this node were written by a newer version of Dure (its cluster uses protocol version ${this.#protocolVersion}, and this version knows ${this.#knownVersion}): update this node, and it resumes where it stopped`,
    )
  }

  #useProtocol(version: number): void {
    this.#protocolVersion = version
    this.keyspaces.protocolVersion = version
    if (version >= SHARED_LEASES_VERSION) this.#expiry.share()
    if (this.#tracked !== undefined) this.#tracked.isInUse = version >= CHANGE_TRACKING_VERSION
    if (this.#linked !== undefined) this.#linked.isInUse = version >= LINK_STAMPS_VERSION
  }

  #raiseProtocol(version: number, work: Work): void {
    if (version > this.#knownVersion) {
      throw writtenByNewer(work.index, new UnknownCommandError('protocol version', version, 0))
    }
    if (version <= this.#protocolVersion) return
    this.#useProtocol(version)
    work.changes.push(versionRow({ protocol: version, store: this.#storeFormat }))
  }

  /** A delayed duplicate of the command that began a migration must not begin it again. */
  #raiseFormat({ format, isMigrating }: StoredFormat, work: Work): void {
    if (format > STORE_FORMAT)
      throw writtenByNewer(work.index, new UnknownCommandError('store format', format, 0))
    const stored = this.storeFormat
    if (format < stored.format || (format === stored.format && isMigrating)) return
    this.#storeFormat = { format, isMigrating }
    work.changes.push(versionRow({ protocol: this.#protocolVersion, store: this.#storeFormat }))
  }

  /**
   * Removes expired keys before a command is applied, so that the command does not see them. No read runs in between,
   * so readers see the expiry and the command as one atomic step.
   */
  #expire(work: Work): void {
    const changes: RowChange[] = []
    this.#expiry.expire(this.#logTimeMs, changes, work.removed)
    this.#linked?.stampRemoved(0, work, changes)
    if (changes.length > 0) this.#table.commit(changes, this.#table.position)
  }

  #endLease(lease: LeaseId, work: Work): CommandResult {
    const expiredCount = work.removed.length
    const result = this.#expiry.end(lease, this.#logTimeMs, work)
    this.#linked?.stampRemoved(expiredCount, work, work.changes)
    return result
  }

  #once(command: CommitCommand | ClaimCommand | GrantLeaseCommand, work: Work): CommandResult {
    if (command.session !== 0) {
      const response = this.#sessions.before(
        command.session,
        command.sequence,
        command.lowWater,
        this.#logTimeMs,
      )
      if (response !== undefined)
        return command.kind === 'claim' ? withRows(response, command, this.feed) : response
      const result = this.#execute(command, work)
      this.#sessions.remember(command.session, command.sequence, withoutRows(result))
      return result
    }
    if (command.kind === 'commit' && command.idempotencyKey !== '') {
      const openTimeMs = this.#logTimeMs - this.#expiry.closedTime.totalMs
      const response = this.#idempotency.before(command, openTimeMs, this.#protocolVersion)
      if (response !== undefined) return response
      const result = this.#writes.commit(command, work)
      // A key is locked by another transaction. Do not store this result, so that a later retry with the same
      // idempotency key can succeed.
      if (result.kind === 'key-held') return result
      const records = this.#idempotency.remember(command, result, openTimeMs, this.#protocolVersion)
      for (const change of records) work.changes.push(change)
      return result
    }
    return this.#execute(command, work)
  }

  #execute(command: CommitCommand | ClaimCommand | GrantLeaseCommand, work: Work): CommandResult {
    if (command.kind === 'claim') return this.#writes.claim(command, work)
    return command.kind === 'commit'
      ? this.#writes.commit(command, work)
      : this.#grantLease(command, work.index)
  }

  #grantLease({ ttlMs }: GrantLeaseCommand, index: LogIndex): CommandResult {
    if (this.#expiry.shared) return { kind: 'invalid', message: 'only the system group grants leases' }
    const lease = leaseId(index)
    if (!this.#expiry.leases.grant(lease, ttlMs, this.#logTimeMs)) return { kind: 'too-many-leases' }
    // Use the log index as the fencing token, so that each new lease has a higher token.
    return { kind: 'lease-granted', lease, token: index as number as FencingToken }
  }

  #keepLeases({ leases }: KeepLeasesCommand): CommandResult {
    return {
      kind: 'leases-kept',
      kept: leases.map((lease) => this.#expiry.leases.keep(lease, this.#logTimeMs)),
    }
  }
}
