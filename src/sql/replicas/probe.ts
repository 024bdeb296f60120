import { type Backoff, backoffMs } from '../../foundation/backoff.ts'
import { withoutSpans } from '../../tracing/own-io.ts'
import type { ServerReport } from './server-report.ts'

const POLL_BACKOFF: Backoff = { firstMs: 1, maxMs: 8 }
const PENDING_QUERIES_MAX = 2
/** Timeout for each probe query. */
export const PROBE_TIMEOUT_MS = 1_000

export type Row = Readonly<Record<string, unknown>>

/** A connection used only for status queries, such as a server's role and replay position. */
export interface ProbeConnection {
  rows(text: string): Promise<readonly Row[]>
  end(): void
}

/** The status queries of one SQL dialect, which ask a server for its role and log position. Each returns one row. */
export interface ProbeQueries {
  readonly report: string
  readonly readReport: (row: Row) => ServerReport
  /** A query for a replica's replay position. */
  readonly position: string
  /**
   * Parses the replay position from the result of `position`. Returns undefined if the server is no longer a replica.
   */
  readonly readPosition: (row: Row) => bigint | undefined
  /**
   * Builds a statement that blocks until the replica has replayed log position `at`, for at most `waitMs`. Returns
   * undefined if the server, judging by its status row `report`, does not support such a wait.
   */
  readonly wait?: (report: Row, at: bigint, waitMs: number) => string | undefined
}

interface Waiter {
  readonly at: bigint
  readonly resolve: (isReached: boolean) => void
}

/** A dedicated connection to one server, for status queries that must succeed even when its pool is exhausted. */
export class Probe {
  readonly #queries: ProbeQueries
  readonly #connect: (onEnd: () => void) => Promise<ProbeConnection>
  #connection: Promise<ProbeConnection> | undefined
  /**
   * A log position that the replica is known to have replayed. It is reset on reconnecting, because a restarted server
   * may be behind it.
   */
  #replayedAt = -1n
  readonly #waiting = new Set<Waiter>()
  #last: Promise<unknown> = Promise.resolve()
  #isPolling = false
  #pendingQueries = 0
  /** The error of the latest query, if it failed. */
  #failure: unknown
  #reported: Row | undefined

  constructor(queries: ProbeQueries, connect: (onEnd: () => void) => Promise<ProbeConnection>) {
    this.#queries = queries
    this.#connect = connect
  }

  /**
   * Queries the server's replication role and log position. Fails immediately while too many queries are queued for an
   * unresponsive server, because each would wait for all earlier ones.
   */
  async report(): Promise<ServerReport> {
    if (this.#failure !== undefined && this.#pendingQueries >= PENDING_QUERIES_MAX) throw this.#failure
    const { report: text, readReport } = this.#queries
    this.#reported = (await this.rows(text))[0]!
    const report = readReport(this.#reported)
    if (!report.isPrimary) this.#replayedAt = report.position.at
    return report
  }

  hasReplayed(at: bigint): boolean {
    return this.#replayedAt >= at
  }

  /** Records a replay position observed on another connection. */
  recordReplayed(at: bigint): void {
    if (at > this.#replayedAt) this.#replayedAt = at
  }

  /** Waits until the replica has replayed `at`. Concurrent waiters share one polling loop. */
  waitForReplay(at: bigint, waitMs: number): Promise<boolean> {
    if (this.hasReplayed(at)) return Promise.resolve(true)
    return new Promise((resolve) => {
      const waiter: Waiter = {
        at,
        resolve: (isReached) => {
          clearTimeout(timer)
          this.#waiting.delete(waiter)
          resolve(isReached)
        },
      }
      const timer = setTimeout(() => waiter.resolve(false), waitMs)
      this.#waiting.add(waiter)
      if (!this.#isPolling) void this.#poll()
    })
  }

  /**
   * Forgets the cached replay position. Call it for each new connection, because the replica may have restarted and
   * resumed replay from an earlier position.
   */
  resetPosition(): void {
    this.#replayedAt = -1n
  }

  /** Runs a query after all earlier ones have finished. */
  rows(text: string): Promise<readonly Row[]> {
    const rows = this.#last.then(() => withoutSpans(() => this.#rows(text)))
    this.#pendingQueries++
    const ended = (failure: unknown): void => {
      this.#pendingQueries--
      this.#failure = failure
    }
    this.#last = rows.then(() => ended(undefined), ended)
    return rows
  }

  close(): void {
    if (this.#connection !== undefined) this.#drop(this.#connection)
  }

  async #rows(text: string): Promise<readonly Row[]> {
    this.#connection ??= this.#connect(() => this.resetPosition())
    const opening = this.#connection
    try {
      return await (await opening).rows(text)
    } catch (error) {
      this.#drop(opening)
      throw error
    }
  }

  async #poll(): Promise<void> {
    this.#isPolling = true
    const { position: positionSql, readPosition } = this.#queries
    for (let poll = 0; this.#waiting.size > 0; poll++) {
      const at = await this.rows(positionSql).then(
        ([row]) => readPosition(row!),
        () => undefined,
      )
      // If the server did not respond or is no longer a replica, tell all waiting reads that it has not caught up.
      if (at === undefined) for (const waiter of this.#waiting) waiter.resolve(false)
      else this.#replayedAt = at
      for (const waiter of this.#waiting) if (this.hasReplayed(waiter.at)) waiter.resolve(true)
      if (this.#waiting.size > 0) await this.#pause(backoffMs(POLL_BACKOFF, poll))
    }
    this.#isPolling = false
  }

  /**
   * Waits between two polls of the replay position. Where supported, it uses a server-side wait statement instead of a
   * timer, so that it ends as soon as the replica reaches the position that the oldest waiting read needs.
   */
  #pause(pauseMs: number): Promise<unknown> {
    const [first] = this.#waiting
    const text = this.#reported && this.#queries.wait?.(this.#reported, first!.at, pauseMs)
    const sleep = () => new Promise((resolve) => setTimeout(resolve, pauseMs))
    return text === undefined ? sleep() : this.rows(text).catch(sleep)
  }

  #drop(opening: Promise<ProbeConnection>): void {
    if (this.#connection === opening) this.#connection = undefined
    this.resetPosition()
    opening.then(
      (connection) => connection.end(),
      () => undefined,
    )
  }
}
