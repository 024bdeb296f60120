import { DureError } from '../../../foundation/errors.ts'
import { type GroupId, groupId, type NodeId } from '../../../foundation/ids.ts'
import { endpoint } from '../../../runtime/network.ts'
import type { Runtime } from '../../../runtime/runtime.ts'
import { chunkOfPartition } from '../../../storage/snapshot/partition-rows.ts'
import type { BackupRequest, Response } from '../../../wire/parcel/parcel.ts'
import type { HostedGroups } from '../hosted-groups.ts'
import type { OpenCallback } from '../node-options.ts'
import type { OpenRequests } from '../requests/open-requests.ts'
import type { Router } from '../router.ts'
import { type BackupSource, Backups } from './backups.ts'
import { type AskGroup, DecisionPause } from './decision-pause.ts'
import { forAll } from './for-all.ts'
import { LentBackups } from './lent-backups.ts'
import { type AskNode, LentSource } from './lent-source.ts'
import { findSilent } from './silent-partitions.ts'

const RETRY_MS = 100

interface ClusterBackupsParts {
  readonly runtime: Runtime
  readonly clusterId: string
  readonly nodeId: NodeId
  readonly groups: HostedGroups
  readonly router: Router
  readonly open: OpenRequests
  /** Asks whoever leads the group. */
  readonly ask: AskGroup
  /** All partitions that the rows of the first group name, as far as this node has applied them. */
  readonly partitions: () => readonly GroupId[]
  /** Who has a partition, the one that probably leads it first. */
  readonly nodesOf: (partition: GroupId) => readonly NodeId[]
  readonly wake: () => void
}

interface Part {
  readonly id: GroupId
  readonly source: BackupSource
}

/**
 * Backups of all that a cluster has, which any node gives out. Without partitions it is a snapshot of the first group. With them:
 *
 * 1. Once every partition has answered, decisions of transactions over several groups are held back everywhere (`DecisionPause`).
 * 2. A snapshot of each group is opened: here, or on another node that has it.
 * 3. The pause ends. If it had ended before somewhere, or there are other partitions now, all begins anew: a node that was away may not have known
 *    of some when it was asked.
 * 4. The snapshots are read one after another.
 */
export class ClusterBackups {
  readonly #parts: ClusterBackupsParts
  readonly #own = new Map<GroupId, Backups>()
  readonly #lent: LentBackups
  readonly #askNode: AskNode

  constructor(parts: ClusterBackupsParts) {
    this.#parts = parts
    this.#lent = new LentBackups(parts.runtime, (group, timeoutMs, done) =>
      this.#openHere(group, timeoutMs, done),
    )
    this.#askNode = (node, group, request, timeoutMs, reply) => {
      parts.router.forward(node, group, request, timeoutMs, parts.open.add(reply, timeoutMs))
      parts.wake()
    }
  }

  /** A snapshot of everything that was acknowledged before this call, to be read in the reader's time. */
  open(timeoutMs: number, done: OpenCallback<BackupSource>): void {
    this.#openAll(this.#nowMs() + timeoutMs, done)
  }

  /** For another node. */
  lend(group: GroupId, request: BackupRequest, timeoutMs: number, reply: (response: Response) => void): void {
    this.#lent.serve(group, request, timeoutMs, reply)
  }

  close(): void {
    this.#lent.close()
    for (const backups of this.#own.values()) backups.close()
  }

  #openAll(deadlineMs: number, done: OpenCallback<BackupSource>): void {
    const leftMs = (): number => Math.max(1, deadlineMs - this.#nowMs())
    const partitions = this.#parts.partitions()
    // The snapshot of the first group, which says what there is, comes after a strong read.
    const areAll = (): boolean => this.#parts.partitions().join() === partitions.join()
    const again = (problem?: DureError): void => this.#again(partitions.length, deadlineMs, done, problem)
    if (partitions.length === 0) {
      return this.#openHere(groupId(0), leftMs(), (error, source) => {
        if (source === undefined || areAll()) return done(error, source)
        source.close()
        again()
      })
    }
    // A partition without a majority would keep the others paused until the time is over.
    findSilent(this.#parts.ask, partitions, leftMs(), (silence) => {
      if (silence !== undefined) return again(silence)
      this.#openPaused(partitions, leftMs, (problem, source) => {
        if (source !== undefined && areAll()) return done(undefined, source)
        source?.close()
        again(problem)
      })
    })
  }

  /** Answers neither an error nor a source when the pause did not hold. */
  #openPaused(partitions: readonly GroupId[], leftMs: () => number, done: OpenCallback<BackupSource>): void {
    const pause = new DecisionPause(this.#parts.ask)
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
      forAll([groupId(0), ...partitions], openPart, () =>
        pause.end(leftMs(), (hasHeld) => {
          const inOrder = opened.sort((a, b) => a.id - b.id)
          if (problem === undefined && hasHeld) return done(undefined, joined(inOrder))
          for (const { source } of opened) source.close()
          done(problem, undefined)
        }),
      )
    })
  }

  #again(
    partitions: number,
    deadlineMs: number,
    done: OpenCallback<BackupSource>,
    problem: DureError | undefined,
  ): void {
    const { runtime } = this.#parts
    const mayHelp = problem === undefined || problem.retryable
    if (mayHelp && this.#nowMs() + RETRY_MS < deadlineMs) {
      runtime.timer(RETRY_MS * (0.5 + runtime.random.next()), () => this.#openAll(deadlineMs, done))
      return
    }
    const message = `the ${partitions} partitions could not be looked at together in time: give it more, or ask again`
    done(problem ?? new DureError('timeout', message, { retryable: true }), undefined)
  }

  #openPart(id: GroupId, timeoutMs: number, done: OpenCallback<BackupSource>): void {
    const { runtime, nodeId, groups, nodesOf } = this.#parts
    // A copy that has moved away may not have heard of that.
    const isHere = groups.get(id)?.raft.membership.voters.includes(nodeId) && nodesOf(id).includes(nodeId)
    if (id === 0 || isHere) return this.#openHere(id, timeoutMs, done)
    const nodes = nodesOf(id).filter((node) => runtime.network.isReachable(endpoint(node)))
    if (nodes.length === 0) {
      const message = `no node that has partition ${id} can be reached from here: ask another node for the backup`
      return done(new DureError('unavailable', message, { retryable: true }), undefined)
    }
    const parts = { runtime, ask: this.#askNode }
    const tryFrom = (place: number): void =>
      LentSource.open(parts, nodes[place]!, id, timeoutMs / nodes.length, (error, source) => {
        if (source === undefined && place + 1 < nodes.length) tryFrom(place + 1)
        else done(error, source)
      })
    tryFrom(0)
  }

  #openHere(id: GroupId, timeoutMs: number, done: OpenCallback<BackupSource>): void {
    const { runtime, clusterId, nodeId, groups, ask } = this.#parts
    const group = groups.get(id)
    if (group === undefined) {
      return done(new DureError('unavailable', `partition ${id} is not here`, { retryable: true }), undefined)
    }
    let backups = this.#own.get(id)
    if (backups === undefined) {
      backups = new Backups({
        runtime,
        clusterId,
        nodeId,
        table: group.table,
        flush: (flushed) => group.flush(flushed),
        request: (request, requestMs, reply) => ask(id, request, requestMs, reply),
      })
      this.#own.set(id, backups)
    }
    backups.open(timeoutMs, done)
  }

  #nowMs(): number {
    return this.#parts.runtime.clock.monotonicMs()
  }
}

/** One snapshot after another, the first group's first. */
function joined(parts: readonly Part[]): BackupSource {
  const partitions = parts.slice(1).map(({ id, source: { header } }) => ({
    id,
    index: header.index,
    term: header.term,
    logTimeMs: header.logTimeMs,
  }))
  let at = 0
  const next = (done: OpenCallback<Uint8Array>): void => {
    const part = parts[at]
    if (part === undefined) return done(undefined, undefined)
    part.source.next((error, chunk) => {
      if (error !== undefined) return done(error, undefined)
      if (chunk !== undefined)
        return done(undefined, part.id === 0 ? chunk : chunkOfPartition(part.id, chunk))
      part.source.close()
      at++
      next(done)
    })
  }
  return {
    header: { ...parts[0]!.source.header, partitions },
    next,
    close: () => {
      for (const { source } of parts) source.close()
    },
  }
}
