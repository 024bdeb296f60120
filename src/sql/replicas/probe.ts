import { type Backoff, backoffMs } from '../../foundation/backoff.ts'
import type { ServerReport } from './server-table.ts'

const POLL_BACKOFF: Backoff = { firstMs: 1, maxMs: 8 }
const PENDING_QUERIES_MAX = 2
/** How long a server has for each question. */
export const PROBE_TIMEOUT_MS = 1_000

export type Row = Readonly<Record<string, unknown>>

/** A connection for questions alone. */
export interface ProbeConnection {
  rows(text: string): Promise<readonly Row[]>
  end(): void
}

/** How a kind of database is asked about itself. Each answer has one row. */
export interface ProbeQueries {
  readonly report: string
  readonly readReport: (row: Row) => ServerReport
  /** Up to where a replica is. */
  readonly position: string
  /** Undefined for a server that is no replica any more. */
  readonly readPosition: (row: Row) => bigint | undefined
  /** A statement that returns when the replica is there, or after `waitMs`. Undefined if the server, by its report, has none. */
  readonly wait?: (report: Row, at: bigint, waitMs: number) => string | undefined
}

interface Waiter {
  readonly at: bigint
  readonly resolve: (isReached: boolean) => void
}

/** A connection of its own to one server, for questions that must be answered also when all others are in use. */
export class Probe {
  readonly #queries: ProbeQueries
  readonly #connect: (onEnd: () => void) => Promise<ProbeConnection>
  #connection: Promise<ProbeConnection> | undefined
  /** Where the replica certainly is. A server that was started again may be earlier, so it is forgotten with the connection. */
  #replayedAt = -1n
  readonly #waiting = new Set<Waiter>()
  #last: Promise<unknown> = Promise.resolve()
  #isPolling = false
  #pendingQueries = 0
  /** Why the last question had no answer. */
  #failure: unknown
  #reported: Row | undefined

  constructor(queries: ProbeQueries, connect: (onEnd: () => void) => Promise<ProbeConnection>) {
    this.#queries = queries
    this.#connect = connect
  }

  /** Refused while a silent server has too many to answer: each of them would wait for those before it. */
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

  /** Another connection has found the replica there. */
  recordReplayed(at: bigint): void {
    if (at > this.#replayedAt) this.#replayedAt = at
  }

  /** Whoever waits for the same replica shares the questions. */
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

  /** A new connection may lead to a server that was started again. */
  resetPosition(): void {
    this.#replayedAt = -1n
  }

  /** One at a time. */
  rows(text: string): Promise<readonly Row[]> {
    const rows = this.#last.then(() => this.#rows(text))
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
      // A server that does not answer, or that is no replica any more, reaches nothing.
      if (at === undefined) for (const waiter of this.#waiting) waiter.resolve(false)
      else this.#replayedAt = at
      for (const waiter of this.#waiting) if (this.hasReplayed(waiter.at)) waiter.resolve(true)
      if (this.#waiting.size > 0) await this.#pause(backoffMs(POLL_BACKOFF, poll))
    }
    this.#isPolling = false
  }

  /** On the server where it can wait, so that the pause ends as soon as the first waiter can go on. */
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
