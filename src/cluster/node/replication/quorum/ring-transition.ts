import { text, utf8 } from '../../../../foundation/bytes.ts'
import type { NodeId } from '../../../../foundation/ids.ts'
import type { StoredRow } from '../../../../ports/key-value/key-value-store.ts'
import { absent } from '../../../../ports/key-value/version.ts'
import {
  encodeRingRecord,
  FIRST_EPOCH,
  finishTransition,
  startTransition,
} from '../../../../protocols/quorum/ring-record.ts'
import type { Runtime, Timer } from '../../../../runtime/runtime.ts'
import { encodeInternalCommit } from '../../../wire/command/internal-commit.ts'
import type { Request } from '../../../wire/envelope/envelope.ts'
import type { Group } from '../../group/group.ts'
import type { Reply } from '../../routing/open-requests.ts'
import { type Keyspaces, stableMembersKey } from '../../state-machine/catalog/keyspaces.ts'
import type { Peers } from './peers.ts'
import type { PreferenceLists } from './preference-lists.ts'
import type { RepairScheduler } from './repair-scheduler.ts'
import { absentReplicaRow } from './replica-codec.ts'
import { replicaRequest } from './replica-request.ts'
import type { ReplicaTable } from './replica-table.ts'

const RETRY_INTERVAL_MS = 500
/**
 * How long to wait after all nodes know a new membership. By then, any write sent to the old owners has either finished
 * or failed without being acknowledged.
 */
const IN_FLIGHT_MS = 2_100
const RECORD_MS = 2_000
/** The part of a transition's progress that streaming makes up. The repair afterwards usually finds little. */
const STREAM_SHARE = 0.9

interface RingTransitionDependencies {
  readonly runtime: Runtime
  readonly self: NodeId
  /** All nodes that may be asked for a key, including learners. */
  readonly allMembers: () => readonly NodeId[]
  readonly system: Pick<Group, 'raft' | 'table' | 'flush'>
  readonly keyspaces: Keyspaces
  readonly replicaTable: ReplicaTable
  readonly preferenceLists: PreferenceLists
  readonly peers: Peers
  readonly repairs: RepairScheduler
  /** Sends a request to the system group. */
  readonly request: (request: Request, timeoutMs: number, reply: Reply) => void
}

/** A node's progress after a membership change. */
export interface TransitionStatus {
  /** Identifies the transition that this node knows: the ring's name, followed by its epoch once it has a record. */
  readonly members: string
  /** Whether the node has run anti-entropy with every other node since all nodes learned of the new membership. */
  readonly isSettled: boolean
  /** Whether the node is leaving the cluster, holds no replicas and accepts no more. */
  readonly isEmpty: boolean
  /** Whether the node has sent the replicas that move from it. */
  readonly hasStreamed: boolean
  /** The fraction of its work that the node has completed. */
  readonly progress: number
}

/** The progress of a ring transition over all members. */
export interface TransitionProgress {
  readonly done: number
  readonly total: number
}

/**
 * Keeps leaderless reads correct during a membership change. Reads and writes use both the old and the new owners of a
 * key, until all members that are not dead report that they have their replicas and the system group records that. So
 * no read misses a write acknowledged during the transition, even if nodes restart. See DESIGN.md.
 */
export class RingTransition {
  readonly #dependencies: RingTransitionDependencies
  #members = ''
  /** The time since which all nodes have known the current membership. */
  #knownSinceMs: number | undefined
  #isSettled = false
  #streaming: 'pending' | 'running' | 'done' = 'pending'
  #progress = 0
  /** The last responses of the other members about this transition. */
  #reports: readonly TransitionStatus[] = []
  /** The oldest epoch whose coordinators this node serves. */
  #fence: number
  #isSynchronizing = false
  #timer: Timer | undefined
  #isBusy = false
  #isClosed = false

  constructor(dependencies: RingTransitionDependencies) {
    this.#dependencies = dependencies
    this.#fence = dependencies.keyspaces.stableMembers?.record?.epoch ?? FIRST_EPOCH
    this.soon()
  }

  /** Whether a coordinator with this epoch could miss the current owners of a key. See `epochOf`. */
  isFenced(epoch: number): boolean {
    return epoch > 0 && epoch < this.#fence && epoch < this.#dependencies.preferenceLists.record.epoch
  }

  /** In percent. */
  get progress(): TransitionProgress {
    this.#present()
    const sum = this.#reports.reduce((sum, { progress }) => sum + progress, this.#progress)
    return { done: Math.floor((100 * sum) / Math.max(1, this.#participants.length)), total: 100 }
  }

  get #participants(): readonly NodeId[] {
    const { allMembers, preferenceLists } = this.#dependencies
    return allMembers().filter((node) => !preferenceLists.record.dead.includes(node))
  }

  /** Schedules a check of the rebalancing progress. Called at startup and when the members or keyspaces change. */
  soon(): void {
    if (this.#isClosed || this.#isBusy || this.#timer !== undefined) return
    this.#timer = this.#dependencies.runtime.timer(RETRY_INTERVAL_MS, () => {
      this.#timer = undefined
      this.#poll()
    })
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
  }

  get row(): StoredRow {
    const { self, preferenceLists, keyspaces, replicaTable, repairs } = this.#dependencies
    const members = this.#present()
    const isRetired = preferenceLists.isRetired(self)
    const isEmpty = isRetired && [...keyspaces.all.keys()].every((name) => replicaTable.isEmpty(name))
    // This node is leaving but still holds replicas. Retry their handoff before the next regular repair, because the
    // leader is waiting to remove the node.
    if (isRetired && !isEmpty) repairs.soon()
    const transitionStatus: TransitionStatus = {
      members,
      isSettled: this.#isSettled || !preferenceLists.isMoving,
      isEmpty,
      hasStreamed: this.#streaming === 'done' || !preferenceLists.isMoving,
      progress: this.#progress,
    }
    return { ...absentReplicaRow(new Uint8Array(0)), value: utf8(JSON.stringify(transitionStatus)) }
  }

  /** Identifies the current transition. Resets the progress if it has changed. */
  #present(): string {
    const { ring, epoch } = this.#dependencies.preferenceLists.record
    const names = epoch === FIRST_EPOCH ? ring : `${ring} ${epoch}`
    if (names !== this.#members) {
      this.#members = names
      this.#knownSinceMs = undefined
      this.#isSettled = false
      this.#streaming = 'pending'
      this.#progress = 0
      this.#reports = []
    }
    return names
  }

  #poll(): void {
    const { self, system, keyspaces, preferenceLists, peers } = this.#dependencies
    // Most clusters have never had a leaderless keyspace, and need no ring.
    if (keyspaces.all.size === 0 && keyspaces.stableMembers === undefined) return
    const members = this.#present()
    if (members === '') return this.soon()
    if (!preferenceLists.isMoving) return
    if (this.#needsEpoch) {
      if (system.raft.role !== 'leader' || !keyspaces.hasSelfHealing) return this.soon()
      const { record, target } = preferenceLists
      return this.#record(encodeRingRecord(startTransition(record, target.ring, target.dead)))
    }
    this.#isBusy = true
    const participants = this.#participants
    const others = participants.filter((node) => node !== self)
    const found: TransitionStatus[] = []
    let missing = others.length
    const onResponse = (): void => {
      this.#isBusy = false
      if (this.#present() !== members || this.#needsEpoch || !preferenceLists.isMoving) return this.soon()
      this.#reports = found.filter((each) => each.members === members)
      if (this.#reports.length < others.length || !participants.includes(self)) return this.soon()
      const nowMs = this.#dependencies.runtime.clock.monotonicMs()
      this.#knownSinceMs ??= nowMs
      if (this.#streaming === 'pending') this.#stream(members)
      // Before that, anti-entropy would send the same rows again, from every old owner.
      if (this.#streaming !== 'done' || found.some(({ hasStreamed }) => !hasStreamed)) return this.soon()
      if (!this.#isSettled && nowMs - this.#knownSinceMs >= IN_FLIGHT_MS) this.#synchronize(members)
      else if (this.#isSettled && found.every(({ isSettled }) => isSettled)) return this.#finish(participants)
      this.soon()
    }
    if (missing === 0) return onResponse()
    for (const node of others) {
      peers.ask(node, replicaRequest('standing', []), ({ rows }) => {
        if (rows?.[0] !== undefined) found.push(JSON.parse(text(rows[0].value)) as TransitionStatus)
        if (--missing === 0) onResponse()
      })
    }
  }

  /** Whether the leader has yet to record the start of the transition. */
  get #needsEpoch(): boolean {
    const { record, isOutdated } = this.#dependencies.preferenceLists
    return record.epoch === FIRST_EPOCH || isOutdated
  }

  /** Copies most rows cheaply. Safety does not depend on it, because `#synchronize` follows. */
  #stream(members: string): void {
    this.#streaming = 'running'
    const isCurrent = (): boolean => this.#present() === members
    const done = (): void => {
      if (isCurrent()) this.#streaming = 'done'
      this.#advance(members, STREAM_SHARE)
    }
    this.#dependencies.repairs.streamAll(isCurrent, done, (fraction) =>
      this.#advance(members, STREAM_SHARE * fraction),
    )
  }

  #advance(members: string, progress: number): void {
    if (this.#present() === members) this.#progress = Math.max(this.#progress, progress)
  }

  /**
   * Fences off the coordinators of earlier epochs, and then sends every row to its current owners. A dead member may
   * still be running with an earlier ring, and none of its writes may arrive after the rows were sent.
   */
  #synchronize(members: string): void {
    const { system, keyspaces, preferenceLists, replicaTable, repairs } = this.#dependencies
    if (this.#isSynchronizing) return
    this.#isSynchronizing = true
    this.#fence = preferenceLists.record.epoch
    const version = keyspaces.stableMembers?.version ?? absent
    const progressed = (fraction: number): void =>
      this.#advance(members, STREAM_SHARE + (1 - STREAM_SHARE) * fraction)
    const done = (isComplete: boolean): void => {
      this.#isSynchronizing = false
      if (isComplete) progressed(1)
      if (this.#present() === members) this.#isSettled = isComplete
    }
    const start = (): void => {
      if (this.#isClosed) return
      // A restart takes the fence from the durable record.
      if (system.table.durablePosition.index < version) return system.flush(start)
      // The empty log entry is a barrier for the writes that were accepted before the fence.
      replicaTable.drop([], () => repairs.runAll(done, progressed))
    }
    start()
  }

  /** Records that the current owners have all the rows of the `participants`. */
  #finish(participants: readonly NodeId[]): void {
    const { record, copiesMax } = this.#dependencies.preferenceLists
    this.#record(encodeRingRecord(finishTransition(record, participants, copiesMax)))
  }

  /** Replaces the row of the rings, unless another node has changed it. The next poll repeats a write that failed. */
  #record(value: Uint8Array): void {
    this.#isBusy = true
    const version = this.#dependencies.keyspaces.stableMembers?.version ?? absent
    const command = encodeInternalCommit({
      comparisons: [{ key: stableMembersKey, version }],
      operations: [{ kind: 'put', key: stableMembersKey, value }],
    })
    this.#dependencies.request({ kind: 'command', command }, RECORD_MS, () => {
      this.#isBusy = false
      this.soon()
    })
  }
}
