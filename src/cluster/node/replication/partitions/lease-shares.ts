import { text, utf8 } from '../../../../foundation/bytes.ts'
import { DureError } from '../../../../foundation/errors.ts'
import { type GroupId, groupId, type LeaseId, leaseId } from '../../../../foundation/ids.ts'
import { prefixRange } from '../../../../ports/key-value/prefix-range.ts'
import { characters } from '../../../../protocols/partitions/split-rule.ts'
import type { Timer } from '../../../../runtime/runtime.ts'
import { errorResponse } from '../../../client/error-response.ts'
import { encodeCommand } from '../../../wire/command/codec.ts'
import type { Command, CommandOperation, CommandResult } from '../../../wire/command/command.ts'
import { encodeInternalCommit } from '../../../wire/command/internal-commit.ts'
import type { Request, Response } from '../../../wire/envelope/envelope.ts'
import type { Group } from '../../group/group.ts'
import type { OpenRequest, OpenRequests } from '../../routing/open-requests.ts'
import { storedRow, userRowKey } from '../../state-machine/row.ts'
import type { PartitionSplitsDependencies } from './partition-splits.ts'
import type { TransactionResolver } from './transaction-resolver.ts'

const POLL_INTERVAL_MS = 200
const REQUEST_MS_MAX = 1_000
/**
 * How many share records (rows that say that a lease may have keys in a partition) are checked per poll. Each poll
 * continues where the last one ended.
 */
const RECORDS_PER_POLL = 256
const BACKGROUND_TASKS_MAX = 1_024
/**
 * A share record in the system group (`+shared`, lease, partition) says that the lease may have keys in that partition.
 * It outlives the lease.
 */
const SHARE_RECORD_PREFIX = '+shared\0'
/**
 * Key prefix of a guard row that prevents an ended lease from being registered for a partition. The row is attached to
 * the lease and is written in the same commit as the registration, so that commit fails if the lease has ended.
 */
const LIVENESS_PREFIX = '+sharing\0'
const nothing = new Uint8Array(0)

export const isShareRow = (key: Uint8Array): boolean => characters(key).startsWith(LIVENESS_PREFIX)

interface ShareRecord {
  readonly key: Uint8Array
  readonly lease: LeaseId
  readonly group: GroupId
}

interface Dependencies extends Pick<PartitionSplitsDependencies, 'runtime' | 'groups' | 'requestGroup'> {
  readonly system: Group
  readonly open: OpenRequests
}

/**
 * Allows keys in partitions to be attached to leases, which are stored in the system group. Removes those keys when
 * their lease ends. See DESIGN.md.
 */
export class LeaseShares {
  readonly #dependencies: Dependencies
  readonly #resolver: TransactionResolver
  /** The operations in flight, by a name that describes each, for deduplication. */
  readonly #running = new Map<string, Promise<unknown>>()
  #timer: Timer | undefined
  #nextRecord: Uint8Array | undefined

  constructor(dependencies: Dependencies, resolver: TransactionResolver) {
    this.#dependencies = dependencies
    this.#resolver = resolver
  }

  /**
   * Coordinates leases between Raft groups before a leader proposes a command. Before a partition accepts a put with a
   * lease, the system group must record that the lease has keys there. A request to end a lease is answered only after
   * the partitions have ended it too. `propose` is called when the command can go ahead.
   */
  admit(group: Group, command: Command, request: OpenRequest, propose: (request: OpenRequest) => void): void {
    const { system, open } = this.#dependencies
    if (group === system)
      return propose(command.kind === 'end-lease' ? this.#endingEverywhere(command.lease, request) : request)
    if (command.kind !== 'commit' || !command.operations.some(leaseOf)) return propose(request)
    const { shared } = group.stateMachine.expiry
    if (shared === undefined) {
      const message = 'the partition has just started, and accepts no put with a lease yet: try again'
      return open.finish(
        request,
        errorResponse('unsupported', message, { retryable: true, retryAfterMs: 50 }),
      )
    }
    const leases = command.operations.flatMap((operation) => leaseOf(operation) ?? [])
    const unknown = leases.filter((lease) => shared.keyCount(lease) === 0 && !shared.hasEnded(lease))
    if (unknown.length === 0) return propose(request)
    Promise.all(unknown.map((lease) => this.#share(lease, group.id))).then(
      () => open.isOpen(request) && propose(request),
      (error) => this.#fail(request, error),
    )
  }

  /**
   * Starts the periodic check that removes the keys of ended leases from partitions. Called once the cluster has
   * partitions.
   */
  watch(): void {
    this.#timer ??= this.#dependencies.runtime.timer(POLL_INTERVAL_MS, () => {
      this.#timer = undefined
      for (const group of this.#dependencies.groups.all) {
        if (group.raft.role !== 'leader' || group.stateMachine.ownedRange.isSealed) continue
        if (group === this.#dependencies.system) this.#pollShareRecords()
        else this.#pollKeys(group)
      }
      this.watch()
    })
  }

  close(): void {
    this.#timer?.cancel()
  }

  /**
   * Records in the system group that the lease has keys in a partition. If the lease has already ended, this marks it
   * as ended in the partition and does not throw. The put may be a retry of one that succeeded, so it must still reach
   * the state machine, which has the original result.
   */
  #share(lease: LeaseId, group: GroupId): Promise<unknown> {
    return this.#once(`share ${lease} ${group}`, async () => {
      if (this.#dependencies.system.appliedIndex < lease) await this.#requireGranted(lease)
      const result = await this.#commit([
        { kind: 'put', key: utf8(LIVENESS_PREFIX + lease), value: nothing, lease },
        { kind: 'put', key: utf8(`${SHARE_RECORD_PREFIX}${lease} ${group}`), value: nothing },
      ])
      if (result.kind === 'lease-gone') await this.#endIn(lease, group)
      else if (result.kind !== 'committed')
        throw new DureError('invalid', 'the lease has reached its maximum number of keys: use another lease')
    })
  }

  /**
   * Throws if the lease cannot have been granted yet. A lease's ID is the log index of its grant, so an ID beyond the
   * end of the log could be assigned later, and must not be marked as ended in a partition.
   */
  async #requireGranted(lease: LeaseId): Promise<void> {
    const response = await this.#request(groupId(0), { kind: 'cursor' })
    if (response.status !== 'cursor') throw silent(groupId(0))
    if (response.position.index <= lease)
      throw new DureError(
        'lease-lost',
        'no lease has this id: use the id that was returned when the lease was granted',
      )
  }

  /** Wraps a request to end a lease, so that it is answered only after the partitions have ended the lease too. */
  #endingEverywhere(lease: LeaseId, request: OpenRequest): OpenRequest {
    const { open, runtime } = this.#dependencies
    request.outcomeOnTimeout = 'unknown'
    return open.add((response) => {
      const notes =
        response.status === 'command' ? [...this.#shareRecords(`${SHARE_RECORD_PREFIX}${lease} `)] : []
      if (notes.length === 0) return open.finish(request, response)
      Promise.all(notes.map((record) => this.#endRecordedShares(record))).then(
        () => open.finish(request, response),
        (error) => this.#fail(request, error),
      )
    }, request.deadlineMs - runtime.clock.monotonicMs())
  }

  #endRecordedShares({ key, lease, group }: ShareRecord): Promise<unknown> {
    return this.#once(text(key), async () => {
      const successors = [...this.#dependencies.system.stateMachine.keyspaces.maps.values()]
        .flatMap(({ partitions }) => partitions)
        .filter(({ id, parents }) => id === group || parents?.some((parent) => parent.id === group))
      await Promise.all(successors.map(({ id }) => this.#endIn(lease, id)))
      this.#runInBackground(() => this.#commit([{ kind: 'delete', key }]))
    })
  }

  #endIn(lease: LeaseId, group: GroupId): Promise<unknown> {
    return this.#once(`end ${lease} ${group}`, async () => {
      for (;;) {
        const result = await this.#ask(group, encodeCommand({ kind: 'end-lease', logTimeMs: 0, lease }))
        if (result.kind === 'lease-ended') return
        if (result.kind !== 'key-held') throw notYet(`partition ${group} was split`)
        if (!(await this.#free(group, result.key))) throw notYet('a transaction holds one of its keys')
      }
    })
  }

  async #free(group: GroupId, key: Uint8Array): Promise<boolean> {
    const result = await this.#resolver.serve(JSON.stringify({ kind: 'free', group, key: characters(key) }))
    return result.status === 'json' && result.json === 'true'
  }

  #pollKeys({ id, stateMachine: { expiry, lockedKeys, logTimeMs } }: Group): void {
    const { system } = this.#dependencies
    for (const lease of expiry.shared?.withKeys ?? []) {
      if (this.#exists(lease) && !expiry.shared?.hasEnded(lease)) continue
      // The lease seems to have ended, but this node may only be lagging. A lease's ID is the log index of its grant.
      // If this node has not applied that index yet, check with the leader (through `#share`) instead of ending the
      // lease.
      this.#runInBackground(() =>
        system.appliedIndex >= lease ? this.#endIn(lease, id) : this.#share(lease, id),
      )
    }
    for (const key of lockedKeys?.keys ?? []) {
      if (!expiry.isOverdue(key, logTimeMs)) continue
      this.#runInBackground(() => this.#once(`free ${characters(key)}`, () => this.#free(id, key)))
    }
  }

  #pollShareRecords(): void {
    const notes: ShareRecord[] = []
    for (const record of this.#shareRecords(SHARE_RECORD_PREFIX, this.#nextRecord))
      if (notes.push(record) > RECORDS_PER_POLL) break
    this.#nextRecord = notes[RECORDS_PER_POLL]?.key
    for (const record of notes)
      if (!this.#exists(record.lease)) this.#runInBackground(() => this.#endRecordedShares(record))
  }

  #exists(lease: LeaseId): boolean {
    return this.#dependencies.system.stateMachine.expiry.leases.find(lease) !== undefined
  }

  *#shareRecords(prefix: string, first?: Uint8Array): Iterable<ShareRecord> {
    const { from, to } = prefixRange(utf8(prefix))
    for (const row of this.#dependencies.system.table.scan(userRowKey(first ?? from), userRowKey(to!))) {
      const key = new Uint8Array(storedRow(row).key)
      const [, lease, group] =
        /^(\d{1,15}) (\d{1,9})$/.exec(characters(key).slice(SHARE_RECORD_PREFIX.length)) ?? []
      if (lease !== undefined) yield { key, lease: leaseId(Number(lease)), group: groupId(Number(group)) }
    }
  }

  /**
   * Runs a background task, unless too many are running. A task that is skipped or fails is picked up again by a later
   * poll.
   */
  #runInBackground(run: () => Promise<unknown>): void {
    if (this.#running.size < BACKGROUND_TASKS_MAX) run().catch(expected)
  }

  #once(name: string, run: () => Promise<unknown>): Promise<unknown> {
    return this.#running.getOrInsertComputed(name, () => run().finally(() => this.#running.delete(name)))
  }

  #commit(operations: readonly CommandOperation[]): Promise<CommandResult> {
    return this.#ask(groupId(0), encodeInternalCommit({ comparisons: [], operations }))
  }

  async #ask(group: GroupId, command: Uint8Array): Promise<CommandResult> {
    const response = await this.#request(group, { kind: 'command', command })
    if (response.status === 'command') return response.result
    throw silent(group)
  }

  #request(group: GroupId, request: Request): Promise<Response> {
    return new Promise((resolve) => this.#dependencies.requestGroup(group, request, REQUEST_MS_MAX, resolve))
  }

  #fail(request: OpenRequest, error: unknown): void {
    const { code, message, retryable } = expected(error)
    const outcome = request.outcomeOnTimeout
    this.#dependencies.open.finish(request, errorResponse(code, message, { retryable, outcome }))
  }
}

const leaseOf = (operation: CommandOperation): LeaseId | undefined =>
  operation.kind === 'delete' ? undefined : operation.lease

const notYet = (why: string): DureError =>
  new DureError('unavailable', `the lease has keys in a split keyspace, and ${why}: try again`, {
    retryable: true,
  })

const silent = (group: GroupId): DureError =>
  notYet(`${group === 0 ? 'the leader of the cluster' : `partition ${group}`} did not respond`)

function expected(error: unknown): DureError {
  if (error instanceof DureError) return error
  throw error
}
