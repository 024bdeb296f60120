import { DureError } from '../../foundation/errors.ts'
import { handlerScopes } from '../../foundation/handler-scope.ts'
import { MonitoredServers, POLL_MS, pause, RETRY_DELAY_MS } from './monitored-servers.ts'
import { type Done, type PooledServer, type Read, type ServerConnection, toPromise } from './pooled-server.ts'
import { isLater, type Position } from './position.ts'
import type { ServerReport } from './server-report.ts'
import type { Limits, ServersDependencies } from './servers-dependencies.ts'
import { SqlSession, type SqlSessions } from './sql-sessions.ts'

/**
 * Added to a lagging replica's count of in-flight reads when replicas are ranked. It exceeds any real count, so a
 * replica that lacks the session's writes always ranks last.
 */
const LAG_PENALTY = 1e6
/** Maximum attempts of a read on the primary when its connections break. */
const READ_ATTEMPTS_MAX = 3
const NO_POSITION: Position = { epoch: -1, at: 0n }

/** One database on several servers. Routes each read to a server that may serve it. */
export abstract class ReplicatedServers<
  Client extends object,
  Server extends PooledServer<Client>,
> extends MonitoredServers<Client, Server> {
  /** Reports that a client was released in a transaction. */
  readonly reportOpenTransaction: () => void
  /** Reports that a read went to the primary because its client began with a session setting. */
  readonly reportPinnedRead: () => void
  readonly #limits: Limits
  readonly #sessions: SqlSessions
  /**
   * The read-your-writes session for code that runs outside any request, so that such code sees this process's writes.
   */
  readonly #processSession = new SqlSession()
  /** The sessions that made an unrouted write while the primary was unknown. */
  readonly #unrecorded = new WeakSet<SqlSession>()
  #fullPoll: Promise<void> | undefined
  #roundRobin = 0
  #floor = NO_POSITION

  constructor(all: readonly Server[], dependencies: ServersDependencies) {
    super(all, dependencies)
    const { sessions, limits, onOpenTransaction, onPinnedRead } = dependencies
    this.#sessions = sessions
    this.#limits = limits
    this.reportOpenTransaction = () => onOpenTransaction?.(all[0]!.name)
    this.reportPinnedRead = () => all.length > 1 && onPinnedRead?.(all[0]!.name)
    if (all.length > 1) sessions.databases.add(this)
  }

  override close(): Promise<void> {
    this.#sessions.databases.delete(this)
    return super.close()
  }

  /** Sends the session's next read to the primary, because it may have written on a connection of another pool. */
  recordUnroutedWrite(): void {
    const system = this.table.primaryReport?.system
    if (system === undefined) this.#unrecorded.add(this.session)
    else this.session.markInDoubt(system)
  }

  /** Whether an error leaves the connection unusable. */
  protected abstract isBroken(error: unknown): boolean
  /** Whether a read that failed with this error must fail, instead of being retried on another server. */
  protected abstract isFinal(error: unknown): boolean
  /** Queries the primary's log position, which covers everything committed on this connection. */
  protected abstract positionOf(client: Client): Promise<bigint>

  /** Whether reads depend on session state that only the primary's connection has. */
  protected get isPinnedToPrimary(): boolean {
    return false
  }

  /** Runs a read on a replica that has replayed the session's writes, or else on the primary. */
  read<Result extends object>(read: Read<Client, Result>): Promise<Result> {
    const { session } = this
    const barrier = this.all.length > 1 && (handlerScopes.getStore() ?? session.barrier)
    if (barrier) return this.#readAfter(barrier, read, session)
    return this.isReady
      ? this.#route(read, session, this.#requiredPosition(session), this.usedAtMs)
      : this.ready().then(() => this.#route(read, session))
  }

  /** Connects to a replica, whether or not it has replayed the session's writes. */
  async connectReplica(): Promise<ServerConnection<Client>> {
    await this.ready()
    // Keep trying for one poll interval, because a replica that has just started replicating shows up only in the next
    // poll.
    const untilMs = performance.now() + POLL_MS
    for (;;) {
      for (const index of this.#candidates(undefined)) {
        const server = this.all[index]!
        try {
          return await toPromise<ServerConnection<Client>>((done) => this.connectTo(index, done))
        } catch (error) {
          this.#recordFailure(server, error)
        }
      }
      // Fall back to the primary if replicas are excluded for not reporting a log position. Their lag cannot be
      // measured, so `lagMs` could not be guaranteed on them.
      const isUnmeasured = this.all.some((_, index) => this.exclusionReason(index) === 'no-position')
      if (isUnmeasured) return this.connectPrimary()
      if (performance.now() >= untilMs || this.isClosing) break
      await pause(RETRY_DELAY_MS)
      await this.pollNow()
    }
    const reasons = this.all
      .map(({ name }, index) => `${name} (${this.exclusionReason(index) ?? 'failed'})`)
      .join(', ')
    throw new DureError('unavailable', `no replica is available: ${reasons}`, { retryable: true })
  }

  /** Sets a log position that a replica must have replayed to serve any later read, in every session. */
  requirePosition(position: Position): void {
    if (this.#floor === NO_POSITION || isLater(position, this.#floor)) this.#floor = position
  }

  get session(): SqlSession {
    return this.#sessions.current ?? this.#processSession
  }

  /**
   * The log position that a replica must have replayed to serve this session, or `primary` if only the primary may
   * serve the read.
   */
  #requiredPosition(session: SqlSession): Position | undefined | 'primary' {
    const primary = this.table.primaryReport
    if (primary === undefined) {
      // No primary is known, so a failover may have invalidated the session's log position. No replica can then be
      // shown to have the session's writes, so a session that has written must wait for a primary.
      const hasWritten = this.all.some((_, index) =>
        session.position(this.table.reportOf(index)?.system ?? ''),
      )
      return hasWritten || this.#unrecorded.has(session) || this.#floor !== NO_POSITION
        ? 'primary'
        : undefined
    }
    if (this.#unrecorded.delete(session)) session.markInDoubt(primary.system)
    const written = session.position(primary.system, primary.instance)
    const { epoch } = primary.position
    // After a failover, only the new primary knows which of the session's writes survived.
    if (written !== undefined && written.epoch !== epoch) return 'primary'
    if (this.#floor !== NO_POSITION && this.#floor.epoch < epoch) this.#floor = primary.position
    if (this.#floor.epoch > epoch) return 'primary'
    const position = written === undefined || isLater(this.#floor, written) ? this.#floor : written
    return position === NO_POSITION ? undefined : position
  }

  /**
   * Polls all servers if the session has written to a newer primary than this process knows of. That happens after a
   * failover, if the session wrote through another process while this process still reaches the old primary.
   */
  async #detectPromotion(session: SqlSession): Promise<void> {
    const primary = this.table.primaryReport
    if (primary === undefined || (session.position(primary.system)?.epoch ?? 0) <= primary.position.epoch)
      return
    this.#fullPoll ??= this.pollAll().settled.finally(() => {
      this.#fullPoll = undefined
    })
    await this.#fullPoll
  }

  /**
   * Returns at most two replicas that may serve the read. Those that have replayed log position `need` rank first, then
   * those with the fewest in-flight reads.
   */
  #candidates(need: Position | undefined, nowMs = performance.now()): readonly number[] {
    const { all } = this
    if (this.#roundRobin % all.length === this.table.primary) this.#roundRobin++
    const first = this.#roundRobin++ % all.length
    let best: { readonly index: number; readonly rank: number } | undefined
    let next: typeof best
    // Rotate the starting index, so that ties are broken round-robin.
    for (let i = first; i < first + all.length; i++) {
      const index = i % all.length
      if (index === this.table.primary || this.table.exclusionReason(index, nowMs) !== undefined) continue
      const { probe, running } = all[index]!
      const rank = running + (need !== undefined && !probe.hasReplayed(need.at) ? LAG_PENALTY : 0)
      if (best === undefined || rank < best.rank) {
        next = best
        best = { index, rank }
      } else if (next === undefined || rank < next.rank) next = { index, rank }
    }
    return best === undefined ? [] : next === undefined ? [best.index] : [best.index, next.index]
  }

  /** Runs a read that also sees everything committed before `barrier` was created. */
  async #readAfter<Result extends object>(
    barrier: object,
    read: Read<Client, Result>,
    session: SqlSession,
  ): Promise<Result> {
    await this.ready()
    const primary = this.all[this.table.primary ?? -1]
    const epoch = this.table.primaryReport?.position.epoch ?? 0
    const at = primary?.problem ? undefined : await primary?.barriers.positionOf(barrier, epoch)
    const own = this.#requiredPosition(session)
    // Without a primary, a request still has the position in its cookie. A handler has none.
    if (at === undefined) return this.#route(read, session, barrier === session.barrier ? own : 'primary')
    if (own === 'primary' || epoch !== this.table.primaryReport?.position.epoch)
      return this.#route(read, session, 'primary')
    return this.#route(read, session, own !== undefined && own.at > at ? own : { epoch, at })
  }

  #route<Result extends object>(
    read: Read<Client, Result>,
    session: SqlSession,
    need = this.#requiredPosition(session),
    nowMs?: number,
  ): Promise<Result> {
    const isSingleServer = this.all.length === 1 && this.table.primary === 0
    const byPrimary = () => this.#readWithFailover(read, session, need)
    if (need === 'primary' || isSingleServer || this.isPinnedToPrimary) return byPrimary()
    return this.#readFromReplicas(need, read, this.#limits.waitMs, byPrimary, nowMs)
  }

  /** Reads from the primary, or from its successor if it fails meanwhile. */
  async #readWithFailover<Result extends object>(
    read: Read<Client, Result>,
    session: SqlSession,
    need: Position | undefined | 'primary',
  ): Promise<Result> {
    if (need === 'primary') await this.#detectPromotion(session)
    for (let attempt = 1; ; attempt++) {
      try {
        return await this.#readFromPrimary(read, session, need === 'primary')
      } catch (error) {
        if (this.isFinal(error)) throw error
        // A read is safe to retry, and a new primary may appear soon.
        if (attempt < READ_ATTEMPTS_MAX && this.isBroken(error) && !(error instanceof DureError)) {
          // A stopping server closes all pooled connections, so an immediate retry would pick another broken one.
          await pause(RETRY_DELAY_MS)
          await this.pollNow()
          continue
        }
        if (!(error instanceof DureError) || need === 'primary') throw error
        // There is no primary, so wait longer for a replica to catch up.
        return this.#readFromReplicas(need, read, this.#limits.connectMs, () => Promise.reject(error))
      }
    }
  }

  /**
   * Runs a read on a replica, or calls the fallback if none can serve it. This is the hot path, so it allocates only
   * one promise.
   */
  #readFromReplicas<Result extends object>(
    need: Position | undefined,
    read: Read<Client, Result>,
    waitMs: number,
    otherwise: () => Promise<Result>,
    nowMs?: number,
  ): Promise<Result> {
    const candidates = this.#candidates(need, nowMs)
    return new Promise((resolve, reject) => {
      const attempt = (attemptIndex: number): void => {
        const index = candidates[attemptIndex]
        if (index === undefined) return resolve(otherwise())
        this.#readFrom(index, need, waitMs, read, (error, found) => {
          if (found === 'too-old') resolve(otherwise())
          else if (found !== undefined) resolve(found)
          // A timeout of the probe is the server's failure, not the read's.
          else if (this.isFinal(error) && error !== this.all[index]!.problem) reject(error)
          else {
            this.#recordFailure(this.all[index]!, error)
            attempt(attemptIndex + 1)
          }
        })
      }
      attempt(0)
    })
  }

  #readFrom<Result extends object>(
    index: number,
    need: Position | undefined,
    waitMs: number,
    read: Read<Client, Result>,
    done: Done<Result | 'too-old'>,
  ): void {
    this.connectTo(index, (error, connected) => {
      if (connected === undefined) return done(error)
      const { client, server } = connected
      server.read(client, read, need?.at, waitMs, (error, found) => {
        server.release(client, found === undefined ? this.isBroken(error) : found === 'busy')
        if (typeof found === 'string') server.tooOld++
        else if (found !== undefined) server.reads++
        done(error, typeof found === 'string' ? 'too-old' : found)
      })
    })
  }

  async #readFromPrimary<Result>(
    { run, mayWrite }: Read<Client, Result>,
    session: SqlSession,
    isInDoubt: boolean,
  ): Promise<Result> {
    const { client, report, server } = await this.connectPrimary()
    let isToEnd = true
    try {
      const result = await toPromise<Result>((done) => run(client, done))
      const doubtCount = session.doubtCount(report.system)
      if (this.all.length > 1 && mayWrite())
        this.recordWrite(report, session, await this.positionOf(client), doubtCount)
      else if (isInDoubt) {
        // Record the primary's position, so that the session's later reads can use replicas.
        const at = await this.positionOf(client)
        session.recordRead(report.system, { epoch: report.position.epoch, at }, report.instance)
        session.restoreDoubt(report.system, doubtCount)
      }
      isToEnd = false
      return result
    } catch (error) {
      isToEnd = this.isBroken(error)
      throw error
    } finally {
      server.release(client, isToEnd)
      server.reads++
    }
  }

  /** Records in the session the primary's log position that covers its commits, for read-your-writes. */
  recordWrite(
    { system, instance, position }: ServerReport,
    session: SqlSession,
    at: bigint,
    doubtCount: number,
  ): void {
    session.recordWrite(system, { epoch: position.epoch, at }, instance)
    session.restoreDoubt(system, doubtCount)
  }

  #recordFailure(server: Server, error: unknown): void {
    server.failed++
    if (!this.isBroken(error)) return
    this.table.markUnreachable(this.all.indexOf(server))
    server.problem = error as Error
  }
}
