import type { ServerReport } from './server-report.ts'

/** What the reports of one server have shown over time. */
interface History {
  report: ServerReport | undefined
  isPromoted: boolean
  /** Its latest change came from another server. */
  isSeenReplicating: boolean
}

const END_REPLICATION = 'run "stop replica" and "reset replica all" on it'

/**
 * Decides which writable servers may be the primary. Accepting writes proves nothing: MariaDB and MySQL replicas do so
 * by default, and PostgreSQL's logical replicas always.
 */
export class Promotions {
  readonly #servers: readonly History[]
  readonly #primaryCount: number
  /** The subscriptions of the database itself, which a promoted standby inherits. */
  readonly #inherited = new Set<string>()

  /** The first `primaryCount` servers are listed as the primary, and the others as replicas. */
  constructor(count: number, primaryCount: number) {
    this.#servers = Array.from({ length: count }, () => ({
      report: undefined,
      isPromoted: false,
      isSeenReplicating: false,
    }))
    this.#primaryCount = primaryCount
  }

  /** `mayHaveRestarted`: the connection to the server has failed since its previous report. */
  record(
    index: number,
    report: ServerReport,
    { isChosen, mayHaveRestarted }: { readonly isChosen: boolean; readonly mayHaveRestarted: boolean },
  ): void {
    const server = this.#servers[index]!
    const before = server.report
    server.report = report
    if (report.subscriptions !== undefined && (index < this.#primaryCount || !report.isPrimary))
      this.#inherited.add(report.subscriptions)
    if (!report.isPrimary || report.replication === 'running') {
      server.isPromoted = false
      server.isSeenReplicating = false
    } else if (isChosen || report.replication === 'ended') {
      server.isPromoted = true
      server.isSeenReplicating = false
    } else if (before?.isPrimary === false) {
      // A restart also turns `read_only` off, if the configuration file does not set it.
      server.isPromoted = report.replication === 'unknown' && !mayHaveRestarted && before.isWritable !== true
    } else if (report.isUnordered && before !== undefined && before.position.at !== report.position.at) {
      // An unordered epoch changes with every replicated transaction, and with none of the server's own.
      server.isPromoted = before.position.epoch === report.position.epoch
      // A former primary may have caught up and been promoted again while it was unreachable.
      server.isSeenReplicating = !server.isPromoted && (!mayHaveRestarted || server.isSeenReplicating)
    }
  }

  /** Says why a writable server must not be the primary, and what to do. Undefined if it may be, or is read-only. */
  objectionTo(index: number): string | undefined {
    const { report, isPromoted, isSeenReplicating } = this.#servers[index]!
    if (report === undefined || !(report.isPrimary || report.isWritable) || this.#servers.length === 1)
      return undefined
    if (report.replication === 'running')
      return `accepts writes, but still replicates: set read_only=1 on it, or to promote it, ${END_REPLICATION}`
    if (!isSeenReplicating && (isPromoted || index < this.#primaryCount)) return undefined
    if (report.replication === undefined) return this.#objectionToPostgres(report)
    if (!isSeenReplicating && this.#isOnlySource(index)) return undefined
    return `accepts writes, but nothing shows that it was promoted. If it is a replica, set read_only=1 on it. Otherwise ${END_REPLICATION}, and then list it as primary, or commit one write on it directly while this process runs. Neither is needed if the user has REPLICATION CLIENT (on MariaDB, SLAVE MONITOR) when it connects`
  }

  #objectionToPostgres({ subscriptions, position, hidesPosition }: ServerReport): string | undefined {
    if (subscriptions !== undefined && !this.#inherited.has(subscriptions))
      return 'has a subscription, so it may be a logical replica: remove it from replicas, or list it as primary if it was promoted'
    // Every promotion starts a new timeline. Without one, only a standby in the primary's place shows a swapped list.
    if (position.epoch > 1 || hidesPosition || this.#servers[0]!.report?.isPrimary === false) return undefined
    return 'accepts writes, but was never promoted from a standby: remove it from replicas, or list it as primary'
  }

  #isOnlySource(index: number): boolean {
    return this.#servers.every(({ report }, other) => other === index || report?.replication === 'running')
  }
}
