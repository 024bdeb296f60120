import { type GroupId, logIndex, type NodeId, term } from '../../../../foundation/ids.ts'
import { absent } from '../../../../ports/key-value/version.ts'
import { decodeSeal, sealKey } from '../../../../protocols/partitions/seal.ts'
import type { Runtime } from '../../../../runtime/runtime.ts'
import type { Table, TablePosition } from '../../../storage/table/table.ts'
import { encodeInternalCommit } from '../../../wire/command/internal-commit.ts'
import type { Request, Response } from '../../../wire/envelope/envelope.ts'
import type { Group } from '../../group/group.ts'
import type { HostedGroups } from '../../group/hosting/hosted-groups.ts'
import { type LocatedPartition, locateAncestor } from './located-partition.ts'
import type { SuccessorCopies } from './successor-copies.ts'
import type { SuccessorCopy } from './successor-copy.ts'

/**
 * The first Raft term of a partition created by a split. It is fixed, because all its nodes must start in the same
 * state.
 */
export const SUCCESSOR_TERM = term(1)
const POLL_INTERVAL_MS = 5
const SLOW_POLL_INTERVAL_MS = 500
/**
 * How long a node that missed a split waits for its replica of the parent partition to catch up. It then gives up,
 * starts the new partitions empty, and receives their rows by snapshot. It gives up only if the new partitions already
 * have leaders: an empty replica cannot vote, so if all nodes gave up, no leader could be elected.
 */
const WAIT_MS_MAX = 30_000
/**
 * How long a node that left a partition before its split waits, before it fetches the new partitions by snapshot. The
 * wait is short, because the node's old replica gets no more log entries and so can never perform the split.
 */
const OUTSIDER_WAIT_MS_MAX = 2_000
const SEAL_MS_MAX = 2_000

export interface PartitionSplitsDependencies {
  readonly runtime: Runtime
  readonly self: NodeId
  readonly groups: HostedGroups
  readonly tableOf: (id: GroupId) => Table
  /** Whether the log or the tables held any data of a group when the node started. */
  readonly isKnown: (id: GroupId) => boolean
  readonly requestGroup: (
    id: GroupId,
    request: Request,
    timeoutMs: number,
    reply: (response: Response) => void,
  ) => void
}

interface InternalDependencies extends PartitionSplitsDependencies {
  readonly copies: SuccessorCopies
  /** Creates a partition that replaces a lost one from this node's replica, and then calls `begun`. */
  readonly recover: (found: LocatedPartition) => void
  /** Called when a partition is ready to be hosted. */
  readonly begun: (found: LocatedPartition) => void
}

interface Waiting {
  readonly found: LocatedPartition
  readonly sinceMs: number
}

/**
 * Creates the successors (new partitions) of a partition that is split. First the partition map names them. Then the
 * parent's leader seals the parent, which stops all writes to it, and every node that holds the parent completes the
 * successors' tables from its rows. A sealed partition never changes, so all of this can be repeated after a crash.
 */
export class PartitionSplits {
  readonly #dependencies: InternalDependencies
  readonly #waiting = new Map<GroupId, Waiting>()
  /**
   * The partitions that are being started. Each is added as soon as its start is requested, so that it starts only
   * once.
   */
  readonly #beginning = new Set<GroupId>()
  readonly #sealing = new Set<GroupId>()
  #isPolling = false
  #isClosed = false

  constructor(dependencies: InternalDependencies) {
    this.#dependencies = dependencies
  }

  /** Stops all work on splits. Unfinished work starts over when the node restarts. */
  close(): void {
    this.#isClosed = true
  }

  /** Whether a partition has started on this node. */
  hasBegun({ partition: { id, parents = [] } }: LocatedPartition): boolean {
    return parents.length === 0 || this.#dependencies.tableOf(id).position.index > 0
  }

  /** Cancels the pending start of a partition that no longer exists. If it did start, nothing would clean it up. */
  forget(id: GroupId): void {
    this.#waiting.delete(id)
    this.#dependencies.copies.forget(id)
  }

  /**
   * Whether `begin` has been called for the partition. Such a partition must be hosted only through the `begun`
   * callback, because its table can be replaced until then.
   */
  isBeginning(id: GroupId): boolean {
    return this.#beginning.has(id)
  }

  /** Called when this node receives a message from the leader of a partition that it has not started yet. */
  heardLeader(id: GroupId): void {
    const waiting = this.#waiting.get(id)
    if (waiting === undefined || !this.#hasTimedOut(waiting)) return
    this.#waiting.delete(id)
    this.#dependencies.begun(waiting.found)
  }

  #hasTimedOut({ sinceMs, found }: Waiting): boolean {
    const { runtime, self, groups } = this.#dependencies
    const { founders, parents } = found.partition
    const hasNoRows = groups.get(parents![0]!.id)?.raft.membership.voters.length === 0
    const waitMsMax = founders.includes(self) && !hasNoRows ? WAIT_MS_MAX : OUTSIDER_WAIT_MS_MAX
    return runtime.clock.monotonicMs() - sinceMs >= waitMsMax
  }

  /**
   * Prepares a partition created by a split, and calls `begun` when it can be hosted: either with the rows copied from
   * its parent, or empty, to be filled by a snapshot.
   */
  begin(found: LocatedPartition): void {
    const { id } = found.partition
    if (this.#beginning.has(id)) return
    this.#beginning.add(id)
    if (!this.#findParent(found)) return this.#dependencies.begun(found)
    if (found.partition.parents![0]!.isFenced) return this.#dependencies.recover(found)
    this.#waiting.set(id, { found, sinceMs: this.#dependencies.runtime.clock.monotonicMs() })
    if (!this.#isPolling) this.#poll()
  }

  /**
   * Hosts the parent partition if this node has it, and keeps it hosted, because clients ask it for the outcomes of
   * their writes. If the parent was itself created by a split and has not started here, it is started first. Returns
   * false if the node has no data of the parent.
   */
  #findParent(child: LocatedPartition): boolean {
    const { self, groups, isKnown, begun } = this.#dependencies
    const { id: parent, isGone, isFenced, recovery } = child.partition.parents![0]!
    if (isGone === true) return false
    // Fenced replicas may differ, so only the chosen survivor uses its own.
    if (isFenced === true) return recovery?.node === self
    if (groups.get(parent) !== undefined || this.#beginning.has(parent)) return true
    const found = locateAncestor(child, parent)
    if (isKnown(parent)) begun(found)
    else if (found.partition.parents === undefined || !this.#findParent(found)) return false
    else this.begin(found)
    return true
  }

  #poll(): void {
    this.#isPolling = this.#waiting.size > 0 && !this.#isClosed
    if (!this.#isPolling) return
    for (const [id, { found }] of this.#waiting) {
      const parent = this.#dependencies.groups.get(found.partition.parents![0]!.id)
      if (parent === undefined) continue
      if (!parent.stateMachine.ownedRange.isSealed) {
        this.#seal(parent)
        continue
      }
      const copy = this.#dependencies.copies.of(found, parent)
      if (copy === undefined) continue
      this.#waiting.delete(id)
      this.#finish(found, parent, copy)
    }
    const isLong = [...this.#waiting.values()].every((waiting) => this.#hasTimedOut(waiting))
    this.#dependencies.runtime.timer(isLong ? SLOW_POLL_INTERVAL_MS : POLL_INTERVAL_MS, () => this.#poll())
  }

  #seal({ id, raft }: Group): void {
    if (raft.role !== 'leader' || raft.membership.votersOutgoing.length > 0 || this.#sealing.has(id)) return
    this.#sealing.add(id)
    const command = encodeInternalCommit({
      comparisons: [{ key: sealKey, version: absent }],
      operations: [{ kind: 'put', key: sealKey, value: new Uint8Array(0) }],
    })
    this.#dependencies.requestGroup(id, { kind: 'command', command }, SEAL_MS_MAX, () =>
      this.#sealing.delete(id),
    )
  }

  #finish(found: LocatedPartition, parent: Group, copy: SuccessorCopy): void {
    const { version, value } = parent.stateMachine.get(sealKey)
    const position: TablePosition = {
      index: logIndex(version),
      term: SUCCESSOR_TERM,
      membership: {
        voters: decodeSeal(value!),
        votersOutgoing: [],
        learners: [],
        learnersNext: [],
        autoLeave: false,
      },
    }
    copy.finish(parent.stateMachine.timeRow, position, () => this.#dependencies.begun(found))
  }
}
