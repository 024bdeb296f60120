import type { LeftOut } from '../../ports/sql/database-server.ts'
import { isReached, type Position } from './position.ts'
import { Promotions } from './promotion.ts'
import type { ServerReport } from './server-report.ts'

/** The epoch number given to a replica that does not follow the current primary. It matches no primary's epoch. */
const UNRELATED_EPOCH = -1

interface Server {
  report: ServerReport | undefined
  /** When the query for `report` was sent. */
  sentAtMs: number
  /** The latest probe failed. */
  isUnreachable: boolean
  /** The server is known to hold everything committed before this time. */
  freshAtMs: number
  /**
   * Why the server is not a replica of the current primary, if it is not. Computed when its status arrives, because
   * every read checks it.
   */
  mismatch: LeftOut | undefined
}

interface Sample {
  readonly atMs: number
  readonly position: Position
}

/**
 * Uses the servers' status reports to determine which is the primary, and which replicas may serve reads.
 *
 * Lag is measured by comparing a replica's log position with timestamped samples of the primary's. The servers' own
 * replication timestamps are misleading when there are no writes or a replica is partitioned.
 */
export class ServerTable {
  readonly #servers: readonly Server[]
  readonly #lagMsMax: number
  readonly #promotions: Promotions
  /** Samples of the primary's position, oldest first. */
  #samples: Sample[] = []
  #primary: number | undefined

  /** The first `primaryCount` servers are listed as the primary, and the others as replicas. */
  constructor(count: number, lagMsMax: number, primaryCount = 1) {
    this.#servers = Array.from({ length: count }, () => ({
      report: undefined,
      sentAtMs: Number.NEGATIVE_INFINITY,
      isUnreachable: false,
      freshAtMs: Number.NEGATIVE_INFINITY,
      mismatch: undefined,
    }))
    this.#lagMsMax = lagMsMax
    this.#promotions = new Promotions(count, primaryCount)
  }

  /**
   * The index of the primary, or undefined until a server reports that role. An unreachable primary keeps the role
   * until another is found.
   */
  get primary(): number | undefined {
    return this.#primary
  }

  get primaryReport(): ServerReport | undefined {
    return this.#primary === undefined ? undefined : this.#servers[this.#primary]!.report
  }

  reportOf(index: number): ServerReport | undefined {
    return this.#servers[index]!.report
  }

  /**
   * Records a server's status. `sentAtMs` is when the status query was sent: the reported log position covers at least
   * everything that the server had committed before then.
   */
  recordReport(index: number, report: ServerReport, sentAtMs: number): void {
    const server = this.#servers[index]!
    const isChosen = index === this.#primary
    this.#promotions.record(index, report, { isChosen, mayHaveRestarted: server.isUnreachable })
    // Unordered epochs cannot choose between writable servers, and the fastest response must not.
    const isFirstContact = server.report === undefined && !server.isUnreachable
    if (report.isUnordered && report.isPrimary && index === 0 && isFirstContact) this.#primary = 0
    server.report = report
    server.sentAtMs = sentAtMs
    server.isUnreachable = false
    this.#choosePrimary()
    if (index === this.#primary) this.#sample(sentAtMs, report.position)
    for (const each of this.#servers) this.#updateFreshness(each)
  }

  markUnreachable(index: number): void {
    this.#servers[index]!.isUnreachable = true
    this.#choosePrimary()
  }

  /** Says why a server that accepts writes is not taken for the primary, as a clause that follows its name. */
  objectionTo(index: number): string | undefined {
    return this.#promotions.objectionTo(index)
  }

  /** Why this replica must not serve reads, or undefined if it may. */
  exclusionReason(index: number, nowMs: number): LeftOut | undefined {
    const { report, isUnreachable, mismatch } = this.#servers[index]!
    if (isUnreachable || report === undefined) return 'away'
    if (mismatch === 'another-database') return mismatch
    const primary = this.primaryReport
    if (report.hidesPosition || primary?.hidesPosition) return 'no-position'
    // Without a primary, lag cannot be measured, and a stale read is better than none.
    if (mismatch !== undefined || primary === undefined) return mismatch
    if (this.#servers[this.#primary!]!.isUnreachable) return undefined
    return this.lagMs(index, nowMs) > this.#lagMsMax ? 'behind' : undefined
  }

  /** Returns the replica's lag: how long ago the primary was at the log position that the replica has now replayed. */
  lagMs(index: number, nowMs: number): number {
    return nowMs - this.#servers[index]!.freshAtMs
  }

  /**
   * Chooses the primary among the servers that claim that role. After a failover the old primary may still claim it,
   * but the promoted server has a higher epoch number.
   */
  #choosePrimary(): void {
    const before = this.#primary
    const hasEpochs = this.#servers.every(({ report }) => report?.hidesPosition !== true)
    const rank = (index: number | undefined): number => {
      const { report, isUnreachable } = this.#servers[index ?? -1] ?? {
        report: undefined,
        isUnreachable: true,
      }
      if (report?.isPrimary !== true || isForeign(report, this.reportOf(0))) return -1
      if (this.objectionTo(index!) !== undefined) return -1
      const isOrdered = hasEpochs && !report.isUnordered
      return (isOrdered ? 2 * report.position.epoch : 0) + (isUnreachable ? 0 : 1)
    }
    if (rank(this.#primary) < 0) this.#primary = undefined
    for (const index of this.#servers.keys()) {
      if (rank(index) > rank(this.#primary)) this.#primary = index
    }
    if (this.#primary !== before) {
      // Another server's report may be what shows that this one is the primary.
      const chosen = this.#servers[this.#primary ?? -1]
      this.#samples = chosen ? [{ atMs: chosen.sentAtMs, position: chosen.report!.position }] : []
    }
    for (const server of this.#servers) server.mismatch = server.report && this.#mismatchOf(server.report)
  }

  #mismatchOf(report: ServerReport): LeftOut | undefined {
    const primary = this.primaryReport
    if (isForeign(report, this.reportOf(0) ?? primary)) return 'another-database'
    // A writable server would accept the writes that a read may hide.
    if (primary === undefined) return report.isPrimary ? 'another-epoch' : undefined
    return this.#positionOf(report).epoch === primary.position.epoch ? undefined : 'another-epoch'
  }

  #positionOf({ position, lineage }: ServerReport): Position {
    const primary = this.primaryReport
    if (lineage === undefined || primary?.lineage === undefined) return position
    const isSame = lineage.some((name) => primary.lineage!.includes(name))
    return { epoch: isSame ? primary.position.epoch : UNRELATED_EPOCH, at: position.at }
  }

  #sample(atMs: number, position: Position): void {
    const kept = this.#samples.filter((sample) => atMs - sample.atMs <= this.#lagMsMax)
    this.#samples = [...kept, { atMs, position }]
  }

  #updateFreshness(server: Server): void {
    if (server.report === undefined) return
    const position = this.#positionOf(server.report)
    const held = this.#samples.findLast((sample) => isReached(sample.position, position))
    if (held !== undefined) server.freshAtMs = Math.max(server.freshAtMs, held.atMs)
  }
}

/** Whether a server holds another database than `own`, the server that was configured as the primary. */
function isForeign(report: ServerReport, own: ServerReport | undefined): boolean {
  if (own === undefined) return false
  if (report.database !== own.database) return true
  return !report.hidesPosition && !own.hidesPosition && report.system !== own.system
}
