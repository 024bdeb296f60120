import { type GroupId, logIndex, type NodeId, term } from '../../../../foundation/ids.ts'
import { absent } from '../../../../ports/key-value/version.ts'
import { mapBeforeSplit } from '../../../../protocols/partitions/partition-map.ts'
import { decodeSeal, sealKey } from '../../../../protocols/partitions/seal.ts'
import type { Runtime } from '../../../../runtime/runtime.ts'
import type { Table, TablePosition } from '../../../storage/table/table.ts'
import { encodeInternalCommit } from '../../../wire/command/internal-commit.ts'
import type { Request, Response } from '../../../wire/envelope/envelope.ts'
import type { Group } from '../../group/group.ts'
import type { HostedGroups } from '../../host/hosted-groups.ts'
import { timeRow } from '../../state-machine/successor-rows.ts'
import type { LocatedPartition } from './located-partition.ts'
import type { SuccessorCopies } from './successor-copies.ts'
import type { SuccessorCopy } from './successor-copy.ts'

/** The first term of a partition that came from another one: all its nodes must begin alike. */
export const SUCCESSOR_TERM = term(1)
const POLL_INTERVAL_MS = 5
const SLOW_POLL_INTERVAL_MS = 500
/**
 * A node that was away may not find the partition any more that was split: then it is sent the successors as any new node. But not before others
 * lead them: a node without rows elects nobody, and where all had given up there would never be a leader.
 */
const WAIT_MS_MAX = 30_000
/** A node that the partition had left before it was split has an old copy, and will never hear of the seal. */
const OUTSIDER_WAIT_MS_MAX = 2_000
const SEAL_MS_MAX = 2_000

export interface PartitionSplitsDependencies {
  readonly runtime: Runtime
  readonly self: NodeId
  readonly groups: HostedGroups
  readonly tableOf: (id: GroupId) => Table
  /** Whether log or table had something of a group when the node started. */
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
  /** A partition can be hosted. */
  readonly begun: (found: LocatedPartition) => void
}

interface Waiting {
  readonly found: LocatedPartition
  readonly sinceMs: number
}

/**
 * Makes partitions out of those that were split. The map names them first; then whoever leads the old one seals it, and every node that has the old one
 * completes the tables of the new ones from it. What is sealed never changes, so all of this may be done again after a crash.
 */
export class PartitionSplits {
  readonly #dependencies: InternalDependencies
  readonly #waiting = new Map<GroupId, Waiting>()
  /** From the moment when it is asked for, so that it begins once. */
  readonly #beginning = new Set<GroupId>()
  readonly #sealing = new Set<GroupId>()
  #isPolling = false
  #isClosed = false

  constructor(dependencies: InternalDependencies) {
    this.#dependencies = dependencies
  }

  /** What is half done is begun anew when the node is back. */
  close(): void {
    this.#isClosed = true
  }

  /** Whether a partition has begun on this node. */
  hasBegun({ partition: { id, parents = [] } }: LocatedPartition): boolean {
    return parents.length === 0 || this.#dependencies.tableOf(id).position.index > 0
  }

  /** A partition is gone. If it began here after that, nobody would remove it. */
  forget(id: GroupId): void {
    this.#waiting.delete(id)
    this.#dependencies.copies.forget(id)
  }

  /** Whether `begun` was called for a partition, or will be. Nobody else may host it then: its table may be replaced at any moment. */
  isBeginning(id: GroupId): boolean {
    return this.#beginning.has(id)
  }

  /** Somebody leads a partition that has not begun here. */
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

  /** It can be hosted once `begun` is called: with what it should have, or with nothing, to be sent all by others. */
  begin(found: LocatedPartition): void {
    const { id } = found.partition
    if (this.#beginning.has(id)) return
    this.#beginning.add(id)
    if (!this.#findParent(found)) return this.#dependencies.begun(found)
    this.#waiting.set(id, { found, sinceMs: this.#dependencies.runtime.clock.monotonicMs() })
    if (!this.#isPolling) this.#poll()
  }

  /**
   * Hosts the partition that was split, if this node has it, until the node ends: clients ask what became of their writes. One that was split before
   * it had begun here begins first. False when the node has nothing of it.
   */
  #findParent({ keyspace, map, partition }: LocatedPartition): boolean {
    const { groups, isKnown, begun } = this.#dependencies
    const { id: parent, isGone } = partition.parents![0]!
    if (isGone === true) return false
    if (groups.get(parent) !== undefined || this.#beginning.has(parent)) return true
    const before = mapBeforeSplit(map, parent)
    const found = { keyspace, map: before, partition: before.partitions.find(({ id }) => id === parent)! }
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
    copy.finish(timeRow(parent.stateMachine.logTimeMs), position, () => this.#dependencies.begun(found))
  }
}
