import { utf8 } from '../../../../foundation/bytes.ts'
import { type GroupId, groupId, type NodeId } from '../../../../foundation/ids.ts'
import { type KeyspaceRemovalStatus, removalKey } from '../../../../ports/key-value/keyspace-removal.ts'
import { prefixRange } from '../../../../ports/key-value/prefix-range.ts'
import { LINKS } from '../../../../ports/key-value/restore-markers.ts'
import { groupsOfMap } from '../../../../protocols/partitions/deleted-partitions.ts'
import { decodeIntent } from '../../../../protocols/partitions/intent.ts'
import { membersOf } from '../../../../protocols/raft/confchange/changer.ts'
import type { Runtime, Timer } from '../../../../runtime/runtime.ts'
import { wellFormed } from '../../../client/partitions/resolve-request.ts'
import type { Log } from '../../../storage/log/log.ts'
import type { Table } from '../../../storage/table/table.ts'
import type { Request, Response } from '../../../wire/envelope/envelope.ts'
import { encodeReservedOperation, type RemovalOperation } from '../../../wire/envelope/reserved-operation.ts'
import type { Group } from '../../group/group.ts'
import type { HostedGroups } from '../../group/hosting/hosted-groups.ts'
import type { OpenRequests, Reply } from '../../routing/open-requests.ts'
import type { Router } from '../../routing/router.ts'
import type { PendingRemoval } from '../../state-machine/catalog/keyspaces.ts'
import { countRange } from '../../state-machine/commit/range-comparison.ts'
import { storedRow } from '../../state-machine/row.ts'
import { eraseGroup } from './erase-group.ts'
import { nextCommit, startCommit } from './removal-commits.ts'

const POLL_INTERVAL_MS = 100
/**
 * The timeout of a request to one member. It is shorter than the client's own timeout per attempt, so that this node
 * has time to tell the client which members did not respond.
 */
const MEMBER_MS_MAX = 700
const COMMIT_MS_MAX = 2_000
/**
 * How long to wait after all members know of a keyspace's removal. By then, any leaderless write or repair that started
 * earlier has ended.
 */
const IN_FLIGHT_MS = 2_100

interface KeyspaceRemovalsDependencies {
  readonly runtime: Runtime
  readonly self: NodeId
  readonly system: Group
  /** The system group and the partitions. */
  readonly groups: HostedGroups
  readonly log: Log
  readonly tableOf: (id: GroupId) => Table
  readonly router: Router
  readonly open: OpenRequests
  /** Sends a request to the system group. */
  readonly ask: (request: Request, timeoutMs: number, reply: Reply) => void
  readonly wake: () => void
  /** Stops hosting a partition. */
  readonly dropPartition: (id: GroupId) => void
  /** Durably deletes one batch of this node's rows of a leaderless keyspace, and reports whether there were any. */
  readonly dropReplicas: (keyspace: string, done: (hadRows: boolean) => void) => void
}

/** This node's progress in one stage of removing a keyspace. */
interface Progress {
  /** The version of the removal record, which identifies the stage. */
  readonly version: number
  /** The time since which every member is known to have stored the keyspace's removal record durably. */
  knownSinceMs?: number
  isDone: boolean
  isBusy: boolean
}

/** What a member reports about its progress in removing a keyspace. */
interface Report {
  /** The version of the keyspace's removal record that the member has stored durably; 0 if there is none. */
  readonly version: number
  readonly isDone: boolean
}

/** Coordinates the deletion of explicitly created keyspaces, and the clearing of leaderless ones. See DESIGN.md. */
export class KeyspaceRemovals {
  readonly #dependencies: KeyspaceRemovalsDependencies
  readonly #progress = new Map<string, Progress>()
  #timer: Timer | undefined
  #isClosed = false

  constructor(dependencies: KeyspaceRemovalsDependencies) {
    this.#dependencies = dependencies
  }

  serve(operation: RemovalOperation, reply: Reply): void {
    const { system, ask } = this.#dependencies
    if (operation.action === 'report') return reply(json(this.#reportOn(operation.keyspace)))
    const { keyspace: name, action, version } = operation
    this.#askMembers(name, (_, unreachable) => {
      const isLinked = countRange(system.table, linksOf(name)).rowCount > 0
      const respond = (isStarted: boolean): void =>
        reply(json<KeyspaceRemovalStatus>({ isStarted, isLinked, unreachable }))
      if (action === 'check' || unreachable.length > 0) return respond(false)
      const command = startCommit(system, name, action, version)
      if (command === undefined) return respond(false)
      ask({ kind: 'command', command }, COMMIT_MS_MAX, (response) =>
        response.status === 'command' ? respond(response.result.kind === 'committed') : reply(response),
      )
    })
  }

  runIteration(): void {
    if (this.#removals.size === 0 || this.#isClosed) return
    this.#timer ??= this.#dependencies.runtime.timer(POLL_INTERVAL_MS, () => {
      this.#timer = undefined
      for (const name of this.#progress.keys()) if (!this.#removals.has(name)) this.#progress.delete(name)
      for (const [name, removal] of this.#removals) this.#poll(name, removal)
      this.runIteration()
    })
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
  }

  get #removals(): ReadonlyMap<string, PendingRemoval> {
    return this.#dependencies.system.stateMachine.keyspaces.removals
  }

  #isCurrent(name: string, { version }: Pick<Progress, 'version'>): boolean {
    return !this.#isClosed && this.#removals.get(name)?.version === version
  }

  #reportOn(name: string): Report {
    const version = this.#removals.get(name)?.version ?? 0
    if (version > this.#dependencies.system.table.durablePosition.index) return { version: 0, isDone: false }
    const progress = this.#progress.get(name)
    return { version, isDone: progress?.version === version && progress.isDone }
  }

  #poll(name: string, removal: PendingRemoval): void {
    const { system, runtime, ask } = this.#dependencies
    const { version } = removal
    if (this.#progress.get(name)?.version !== version)
      this.#progress.set(name, { version, isDone: false, isBusy: false })
    const progress = this.#progress.get(name)!
    if (progress.isBusy) return
    progress.isBusy = true
    const end = (): void => {
      progress.isBusy = false
    }
    // Make the removal record durable first, so that a restart cannot take this node back to an earlier stage.
    if (system.table.durablePosition.index < version) return system.flush(end)
    if (progress.isDone && system.raft.role !== 'leader') return end()
    this.#askMembers(name, (reports, unreachable) => {
      const isKnown = unreachable.length === 0 && reports.every((report) => report.version === version)
      if (!isKnown || !this.#isCurrent(name, removal)) return end()
      if (progress.isDone) {
        if (!reports.every(({ isDone }) => isDone)) return end()
        return ask({ kind: 'command', command: nextCommit(system, name, removal) }, COMMIT_MS_MAX, end)
      }
      const complete = (isDone: boolean): void => {
        progress.isDone = isDone
        end()
      }
      if (removal.stage === 'erasing') return this.#erase(name, removal, complete)
      const nowMs = runtime.clock.monotonicMs()
      progress.knownSinceMs ??= nowMs
      complete(
        removal.copy === 'quorum'
          ? nowMs - progress.knownSinceMs >= IN_FLIGHT_MS
          : !this.#needsRecordsOf(name),
      )
    })
  }

  /**
   * Whether the transaction records in keyspace `name` are still needed. They are if this node holds an unresolved
   * write intent in another keyspace, and that transaction's commit decision is stored in a partition of `name`.
   */
  #needsRecordsOf(name: string): boolean {
    const { system, groups } = this.#dependencies
    const map = system.stateMachine.keyspaces.maps.get(name)
    if (map === undefined) return false
    const doomed = groupsOfMap(map)
    for (const { id, raft, stateMachine } of groups.all) {
      // Skip replicas that were moved to other nodes or sealed by a split. They are no longer updated, so their intents
      // (provisional writes) are never resolved.
      const isMovedAway = !membersOf(raft.membership).includes(raft.id) || !this.#mayHold(id)
      if (doomed.includes(id) || stateMachine.ownedRange.isSealed || isMovedAway) continue
      for (const row of stateMachine.lockedKeys?.intentsWithin(new Uint8Array(0), undefined) ?? []) {
        const { key, value } = storedRow(row)
        const intent = wellFormed(() => decodeIntent(key, value), Boolean)
        if (intent !== undefined && doomed.includes(intent.home)) return true
      }
    }
    return false
  }

  /**
   * Whether this node's replica of a partition may still be in use. False if it has no leader and no partition map
   * assigns it to this node.
   */
  #mayHold(id: GroupId): boolean {
    const { system, groups, self } = this.#dependencies
    if (groups.get(id)?.raft.leader !== undefined) return true
    return [...system.stateMachine.keyspaces.maps.values()].some(({ partitions }) =>
      partitions.some((partition) => partition.id === id && partition.members.includes(self)),
    )
  }

  #erase(name: string, removal: PendingRemoval, done: (isDone: boolean) => void): void {
    const { ask, dropPartition, dropReplicas, tableOf } = this.#dependencies
    const isClosed = (): boolean => this.#isClosed
    const left = removal.groups.map(groupId)
    for (const id of left) dropPartition(id)
    const nextGroup = (): void => {
      const id = left.pop()
      if (id === undefined) return done(true)
      // Flush first, in order to wait for any flush that the group had already started.
      tableOf(id).flush(() => isClosed() || eraseGroup({ ...this.#dependencies, isClosed }, id, nextGroup))
    }
    if (removal.copy !== 'quorum') return nextGroup()
    const nextRows = (): void => {
      if (!this.#isCurrent(name, removal)) return done(false)
      dropReplicas(name, (hadRows) => (hadRows ? nextRows() : done(true)))
    }
    // Before deleting rows, confirm with a strong read that the removal is still in progress. A restarted node may see
    // the stale record of a finished removal, and must not delete rows that were written since.
    ask({ kind: 'get', key: removalKey(name), consistency: 'strong' }, COMMIT_MS_MAX, (response) =>
      response.status === 'value' && response.version === removal.version ? nextRows() : done(false),
    )
  }

  #askMembers(
    name: string,
    done: (reports: readonly Report[], unreachable: readonly NodeId[]) => void,
  ): void {
    const { self, system, router, open, wake } = this.#dependencies
    const others = membersOf(system.raft.membership).filter((node) => node !== self)
    const request = encodeReservedOperation({ type: 'removal', keyspace: name, action: 'report' })
    const reports: Report[] = []
    const unreachable: NodeId[] = []
    if (others.length === 0) return done(reports, unreachable)
    for (const node of others) {
      const onResponse = (response: Response): void => {
        if (response.status === 'json') reports.push(JSON.parse(response.json) as Report)
        else unreachable.push(node)
        if (reports.length + unreachable.length < others.length || this.#isClosed) return
        done(
          reports,
          unreachable.sort((left, right) => left - right),
        )
      }
      router.forward(node, groupId(0), request, MEMBER_MS_MAX, open.add(onResponse, MEMBER_MS_MAX))
    }
    wake()
  }
}

const linksOf = (name: string): { readonly from: Uint8Array; readonly to: Uint8Array | undefined } => {
  const { from, to } = prefixRange(utf8(`${LINKS}${name}\0`))
  return { from, to }
}

const json = <Result>(result: Result): Response => ({ status: 'json', json: JSON.stringify(result) })
