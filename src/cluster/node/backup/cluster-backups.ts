import { DureError } from '../../../foundation/errors.ts'
import { type GroupId, groupId, type NodeId } from '../../../foundation/ids.ts'
import { endpoint } from '../../../runtime/network.ts'
import type { Runtime } from '../../../runtime/runtime.ts'
import type { MissingData } from '../../storage/snapshot/backup-format.ts'
import type { BackupRequest, Response } from '../../wire/envelope/envelope.ts'
import type { Group } from '../group/group.ts'
import type { HostedGroups } from '../group/hosting/hosted-groups.ts'
import type { OpenCallback } from '../options/node-options.ts'
import type { OpenRequests } from '../routing/open-requests.ts'
import type { Router } from '../routing/router.ts'
import { type BackupSource, Backups, type SnapshotRequest, type SnapshotSource } from './backups.ts'
import { type Catalog, catalogOf, quorumMembersOf } from './catalog.ts'
import { DecisionPause, type RequestGroup } from './decision-pause.ts'
import { ExportedSnapshots } from './exported-snapshots.ts'
import { forEachConcurrently } from './for-each-concurrently.ts'
import { joinSnapshots, type Part } from './join-snapshots.ts'
import { incomplete } from './missing-data.ts'
import { openPrimarySnapshot } from './primary-snapshots.ts'
import { QuorumScan, type QuorumScanDependencies } from './quorum-scan.ts'
import { RemoteSnapshotSource, type RequestNode } from './remote-snapshot-source.ts'
import { findUnresponsivePartitions, missingPartitions } from './unresponsive-partitions.ts'

const RETRY_MS = 100
/**
 * With `allowIncomplete`, a backup skips unresponsive partitions once less than this fraction of its timeout is left.
 */
const WITHOUT_SILENT_SHARE = 0.6

interface ClusterBackupsDependencies {
  readonly runtime: Runtime
  readonly clusterId: string
  readonly nodeId: NodeId
  readonly groups: HostedGroups
  /** Returns this node's replica of a primary-replica keyspace. */
  readonly primaryReplica: (id: GroupId) => Group | undefined
  readonly router: Router
  readonly open: OpenRequests
  /** Sends a request to the group's leader. */
  readonly ask: RequestGroup
  /** All partitions in the partition maps that this node has applied. */
  readonly partitions: () => readonly GroupId[]
  /** The nodes that hold a partition, its probable leader first. */
  readonly nodesOf: (partition: GroupId) => readonly NodeId[]
  readonly wake: () => void
}

export interface BackupOptions {
  /** Backs up the data that can be reached and records the rest in `missing`, instead of failing. */
  readonly allowIncomplete?: boolean
}

interface Attempt {
  readonly timeoutMs: number
  readonly deadlineMs: number
  readonly allowIncomplete: boolean
}

/** The snapshots of the system group and of the responsive partitions. */
interface Opened {
  readonly parts: readonly Part[]
  readonly silent: readonly GroupId[]
  readonly catalog: Catalog
}

/**
 * Backups of a whole cluster, which any node can serve. Without partitions, a backup is a snapshot of the system group.
 * With partitions:
 *
 * 1. Once every partition has responded, decisions of cross-partition transactions are paused everywhere
 * (`DecisionPause`).
 * 2. A snapshot of each group is opened, here or on another node that holds it.
 * 3. The pause ends. If it expired early somewhere, or the set of partitions has changed, the backup restarts: a
 * lagging node may not have known all partitions when it was asked.
 * 4. The snapshots are read in sequence.
 *
 * Primary-replica keyspaces share no transactions with others, so their snapshots are opened after the pause. Quorum
 * keyspaces have no snapshot, and are scanned last (`QuorumScan`).
 */
export class ClusterBackups {
  readonly #dependencies: ClusterBackupsDependencies
  readonly #own = new Map<Group, Backups>()
  readonly #exported: ExportedSnapshots
  readonly #requestNode: RequestNode

  constructor(dependencies: ClusterBackupsDependencies) {
    this.#dependencies = dependencies
    this.#exported = new ExportedSnapshots(dependencies.runtime, (asked, done) => this.#openHere(asked, done))
    this.#requestNode = (node, group, request, timeoutMs, reply) => {
      dependencies.router.forward(node, group, request, timeoutMs, dependencies.open.add(reply, timeoutMs))
      dependencies.wake()
    }
  }

  /**
   * Opens a backup of everything acknowledged before this call, to be read at the caller's pace. Errors, here and from
   * `next`: `unavailable`, naming the keyspaces that cannot be included completely; those of `Backups.open`.
   */
  open(
    timeoutMs: number,
    done: OpenCallback<BackupSource>,
    { allowIncomplete = false }: BackupOptions = {},
  ): void {
    const attempt = { timeoutMs, deadlineMs: this.#nowMs() + timeoutMs, allowIncomplete }
    this.#openAll(attempt, (error, opened) =>
      opened === undefined ? done(error, undefined) : this.#openKeyspaces(opened, attempt, done),
    )
  }

  /** Like `open`, but returns a promise. */
  opened(timeoutMs: number, options?: BackupOptions): Promise<BackupSource> {
    return new Promise((resolve, reject) =>
      this.open(
        timeoutMs,
        (error, source) => (source === undefined ? reject(error) : resolve(source)),
        options,
      ),
    )
  }

  /** Serves a snapshot to another node that is assembling a backup. */
  exportSnapshot(
    group: GroupId,
    request: BackupRequest,
    timeoutMs: number,
    reply: (response: Response) => void,
  ): void {
    this.#exported.serve(group, request, timeoutMs, reply)
  }

  close(): void {
    this.#exported.close()
    for (const backups of this.#own.values()) backups.close()
  }

  get #system(): Group {
    return this.#dependencies.groups.get(groupId(0))!
  }

  #openAll(attempt: Attempt, done: OpenCallback<Opened>): void {
    const { timeoutMs, deadlineMs, allowIncomplete } = attempt
    const leftMs = (): number => Math.max(1, deadlineMs - this.#nowMs())
    const current = (): Catalog =>
      catalogOf(this.#system, this.#dependencies.clusterId, this.#dependencies.partitions())
    const catalog = current()
    const { partitions } = catalog
    const again = (problem?: DureError): void => this.#again(attempt, done, problem)
    const opened =
      (silent: readonly GroupId[]): OpenCallback<readonly Part[]> =>
      (problem, parts) => {
        // Accept the snapshots only if the list of partitions and keyspaces has not changed since they were requested.
        // This node's list is up to date now, because opening the system group's snapshot required a strong read.
        if (parts !== undefined && JSON.stringify(current()) === JSON.stringify(catalog)) {
          return done(undefined, { parts, silent, catalog })
        }
        for (const { source } of parts ?? []) source.close()
        if (problem !== undefined && partitions.length === 0) done(problem, undefined)
        else again(problem)
      }
    if (partitions.length === 0) {
      const id = groupId(0)
      return this.#openPart(id, leftMs(), (error, source) => opened([])(error, source && [{ id, source }]))
    }
    // Check that every partition responds before pausing cross-partition commits. Otherwise a partition without a
    // majority would keep the others paused until the timeout.
    findUnresponsivePartitions(
      this.#dependencies.ask,
      partitions,
      allowIncomplete ? leftMs() / 2 : leftMs(),
      (silent) => {
        const isAccepted = allowIncomplete && leftMs() < timeoutMs * WITHOUT_SILENT_SHARE
        if (silent.length > 0 && !isAccepted) return again(incomplete(this.#missingWithout(silent)))
        this.#openPaused(
          partitions.filter((id) => !silent.includes(id)),
          leftMs,
          opened(silent),
        )
      },
    )
  }

  #missingWithout(silent: readonly GroupId[]): MissingData[] {
    return missingPartitions(silent, this.#system.stateMachine.keyspaces.maps)
  }

  /**
   * Extends the opened snapshots with those of the primary-replica keyspaces, and with a scan of the quorum keyspaces.
   */
  #openKeyspaces(
    { parts, silent, catalog }: Opened,
    attempt: Attempt,
    done: OpenCallback<BackupSource>,
  ): void {
    const { runtime, nodeId: self } = this.#dependencies
    const { primaries } = this.#system.stateMachine.keyspaces
    const missing = this.#missingWithout(silent)
    const all = [...parts]
    const scan = new QuorumScan(this.#scanParts(), catalog.quorum, attempt)
    const probe = (ended: () => void): void => {
      if (attempt.allowIncomplete) return ended()
      scan.probe(attempt.deadlineMs, (gaps) => {
        missing.push(...gaps)
        ended()
      })
    }
    const openPrimaries = catalog.primary.map(
      ({ name, id }) =>
        (ended: () => void): void =>
          openPrimarySnapshot(
            {
              runtime,
              self,
              placementOf: (keyspace) => primaries.placementOf(keyspace),
              openOn: (...asked) => this.#openOn(...asked),
            },
            name,
            attempt,
            (source, reason) => {
              if (source !== undefined) all.push({ id, source })
              if (reason !== undefined) missing.push({ keyspace: name, reason })
              ended()
            },
          ),
    )
    forEachConcurrently(
      [probe, ...openPrimaries],
      (begin, ended) => begin(ended),
      () => {
        const source = joinSnapshots(all, scan, { catalog, missing })
        if (missing.length === 0 || attempt.allowIncomplete) return done(undefined, source)
        source.close()
        done(incomplete(source.missing), undefined)
      },
    )
  }

  #scanParts(): QuorumScanDependencies {
    const { runtime, nodeId, ask } = this.#dependencies
    return {
      runtime,
      members: () => quorumMembersOf(runtime, this.#system),
      requestNode: (node, request, timeoutMs, reply) =>
        node === nodeId
          ? ask(groupId(0), request, timeoutMs, reply)
          : this.#requestNode(node, groupId(0), request, timeoutMs, reply),
    }
  }

  /**
   * Opens every group's snapshot while cross-partition commits are paused. Calls back with neither an error nor a value
   * if the pause could not be established or expired early, in which case the backup must retry.
   */
  #openPaused(
    partitions: readonly GroupId[],
    leftMs: () => number,
    done: OpenCallback<readonly Part[]>,
  ): void {
    const pause = new DecisionPause(this.#dependencies.ask)
    pause.begin(partitions, leftMs(), (hasBegun) => {
      if (!hasBegun) return pause.end(leftMs(), () => done(undefined, undefined))
      const opened: Part[] = []
      let problem: DureError | undefined
      const openPart = (id: GroupId, ended: () => void): void =>
        this.#openPart(id, leftMs(), (error, source) => {
          if (source !== undefined) opened.push({ id, source })
          else problem ??= error
          ended()
        })
      forEachConcurrently([groupId(0), ...partitions], openPart, () =>
        pause.end(leftMs(), (hasHeld) => {
          if (problem === undefined && hasHeld) return done(undefined, opened)
          for (const { source } of opened) source.close()
          done(problem, undefined)
        }),
      )
    })
  }

  #again(attempt: Attempt, done: OpenCallback<Opened>, problem: DureError | undefined): void {
    const { runtime } = this.#dependencies
    const mayHelp = problem === undefined || problem.retryable
    if (mayHelp && this.#nowMs() + RETRY_MS < attempt.deadlineMs) {
      runtime.timer(RETRY_MS * (0.5 + runtime.random.next()), () => this.#openAll(attempt, done))
      return
    }
    const message =
      'the partitions and keyspaces could not be captured together in time: raise the timeout, or retry'
    done(problem ?? new DureError('timeout', message, { retryable: true }), undefined)
  }

  #openPart(id: GroupId, timeoutMs: number, done: OpenCallback<SnapshotSource>): void {
    const { runtime, nodeId, groups, nodesOf } = this.#dependencies
    // Use the local replica only if both the Raft membership and the partition map name this node, because a replica
    // that was moved away may not know that yet.
    const isHere = groups.get(id)?.raft.membership.voters.includes(nodeId) && nodesOf(id).includes(nodeId)
    if (id === 0 || isHere) return this.#openHere({ group: id, timeoutMs, isConfirmed: true }, done)
    const nodes = nodesOf(id).filter((node) => runtime.network.isReachable(endpoint(node)))
    if (nodes.length === 0) {
      const message = `no node that has partition ${id} can be reached from here: ask another node for the backup`
      return done(new DureError('unavailable', message, { retryable: true }), undefined)
    }
    const asked = { group: id, timeoutMs: timeoutMs / nodes.length, isConfirmed: true }
    const tryFrom = (placement: number): void =>
      RemoteSnapshotSource.open(
        { runtime, ask: this.#requestNode },
        nodes[placement]!,
        asked,
        (error, source) => {
          if (source === undefined && placement + 1 < nodes.length) tryFrom(placement + 1)
          else done(error, source)
        },
      )
    tryFrom(0)
  }

  #openOn(node: NodeId, asked: SnapshotRequest, done: OpenCallback<SnapshotSource>): void {
    const { runtime, nodeId } = this.#dependencies
    if (node === nodeId) this.#openHere(asked, done)
    else RemoteSnapshotSource.open({ runtime, ask: this.#requestNode }, node, asked, done)
  }

  #openHere(
    { group: id, timeoutMs, isConfirmed }: SnapshotRequest,
    done: OpenCallback<SnapshotSource>,
  ): void {
    const { runtime, clusterId, nodeId, groups, primaryReplica, ask } = this.#dependencies
    const group = groups.get(id) ?? primaryReplica(id)
    if (group === undefined) {
      const message = `node ${nodeId} has no replica of group ${id}`
      return done(new DureError('unavailable', message, { retryable: true }), undefined)
    }
    let backups = this.#own.get(group)
    if (backups === undefined) {
      backups = new Backups({
        runtime,
        clusterId,
        nodeId,
        table: group.table,
        canExpire: () => group.stateMachine.nextDueMs !== undefined,
        flush: (flushed) => group.flush(flushed),
        request: (request, requestMs, reply) => ask(id, request, requestMs, reply),
      })
      this.#own.set(group, backups)
    }
    backups.open(timeoutMs, done, isConfirmed)
  }

  #nowMs(): number {
    return this.#dependencies.runtime.clock.monotonicMs()
  }
}
