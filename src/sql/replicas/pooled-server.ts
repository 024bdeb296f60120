import { type Indexed, IndexedSet } from '../../foundation/collections/indexed-set.ts'
import type { Probe } from './probe.ts'
import { ReadBarriers } from './read-barriers.ts'
import type { ServerReport } from './server-report.ts'
import { SpeculativeReads, type SpeculativeResult } from './speculative-reads.ts'

/** A database connection, with the role and log position that its server reported when the connection was opened. */
export interface ServerConnection<Client extends object> {
  readonly client: Client
  readonly report: ServerReport
  readonly server: PooledServer<Client>
}

/**
 * A completion callback, called once. The read path uses callbacks to avoid allocating a promise in each of its layers.
 */
export type Done<Result> = (error: unknown, result?: Result) => void

/** Runs a read on the given connection. */
export type Run<Client, Result> = (client: Client, done: Done<Result>) => void

export interface Read<Client, Result> {
  readonly run: Run<Client, Result>
  /**
   * Builds a pipelined version of the read: one round trip both checks that the replica has replayed log position `at`
   * and runs the read. Returns undefined if the driver cannot pipeline this read.
   */
  readonly speculative?: (client: Client, at: bigint) => Run<Client, SpeculativeResult<Result>> | undefined
  /**
   * Whether the statement may have written, so that the session must record the primary's log position. Called after
   * the primary has served the read.
   */
  readonly mayWrite: () => boolean
}

/**
 * Both values mean that the replica did not replay the required log position in time. With `busy`, a query is also
 * still pending on the connection.
 */
export type TooOld = 'too-old' | 'busy'

/** One database server, primary or replica, with its connection pool. */
export abstract class PooledServer<Client extends object> {
  /** Host, port and database, without credentials. */
  readonly name: string
  readonly probe: Probe
  readonly barriers: ReadBarriers
  /** The number of reads served since this object was created. */
  reads = 0
  failed = 0
  /** The number of reads that gave up waiting for this replica to replay their session's writes. */
  tooOld = 0
  /** The number of reads that required a later log position than this replica was known to have replayed. */
  asked = 0
  /** The number of reads that needed an extra round trip to learn this replica's replay position. */
  waited = 0
  /** The error of the latest probe, if it failed. */
  problem: Error | undefined
  readonly #identified = new WeakMap<Client, ServerConnection<Client>>()
  readonly #speculative: SpeculativeReads
  readonly #running = new IndexedSet<Indexed & { readonly end: (error: Error) => void }>()

  constructor(name: string, probe: Probe) {
    this.name = name
    this.probe = probe
    this.barriers = new ReadBarriers(probe)
    this.#speculative = new SpeculativeReads(probe)
  }

  /** Returns a connection to the pool. With `isToEnd`, it is closed instead of reused. */
  abstract release(client: Client, isToEnd?: boolean): void
  /** Checks out a connection from the pool. */
  protected abstract checkOut(done: Done<Client>): void
  /** Queries the server's replication role and log position on this connection. */
  protected abstract identify(client: Client): Promise<ServerReport>
  protected abstract end(): Promise<void>

  get running(): number {
    return this.#running.size
  }

  /**
   * Checks out a connection. `known` is the server's latest status. If it shows that the server's replication role has
   * changed since a pooled connection was opened, that connection is closed and another is tried.
   */
  connect(known: ServerReport | undefined, done: Done<ServerConnection<Client>>): void {
    this.checkOut((error, client) => {
      if (client === undefined) return done(error)
      const connected = this.#identified.get(client)
      if (connected === undefined) this.#identify(client).then((found) => done(undefined, found), done)
      else if (known === undefined || isSameRole(connected.report, known)) done(undefined, connected)
      else {
        this.release(client, true)
        this.connect(known, done)
      }
    })
  }

  /** Runs the read once this replica has replayed log position `at`, waiting at most `waitMs`. */
  read<Result extends object>(
    client: Client,
    read: Read<Client, Result>,
    at: bigint | undefined,
    waitMs: number,
    done: Done<Result | TooOld>,
  ): void {
    if (at === undefined || this.probe.hasReplayed(at)) this.#run(client, read.run, done)
    else this.#waitForPositionAndRead(client, read, at, waitMs).then((found) => done(undefined, found), done)
  }

  /** Fails all in-flight reads, because the server has stopped responding. */
  failRunningReads(error: Error): void {
    this.problem = error
    for (const { end } of this.#running.all()) end(error)
  }

  async close(): Promise<void> {
    this.probe.close()
    await this.end()
  }

  async #waitForPositionAndRead<Result extends object>(
    client: Client,
    read: Read<Client, Result>,
    at: bigint,
    waitMs: number,
  ): Promise<Result | TooOld> {
    this.asked++
    const untilMs = performance.now() + waitMs
    const resultOf = <Value>(run: Run<Client, Value>) =>
      toPromise<Value>((done) => this.#run(client, run, done))
    const early = this.#speculative.shouldSpeculate(waitMs) ? read.speculative?.(client, at) : undefined
    const found = early ? await this.#speculative.validate(resultOf(early), at, waitMs) : 'again'
    if (typeof found === 'object') return found
    this.waited++
    if (found === 'too-old') return 'busy'
    const leftMs = Math.max(0, Math.ceil(untilMs - performance.now()))
    return (await this.probe.waitForReplay(at, leftMs)) ? resultOf(read.run) : 'too-old'
  }

  /**
   * Runs a read and tracks it, so that it can be failed if the server stops responding. A read has no side effects, so
   * it can then be retried on another server.
   */
  #run<Result>(client: Client, run: Run<Client, Result>, done: Done<Result>): void {
    const end: Done<Result> = (error, result) => {
      if (this.#running.delete(running)) done(error, result)
    }
    const running = { setIndex: -1, end }
    this.#running.add(running)
    try {
      run(client, end)
    } catch (error) {
      end(error)
    }
  }

  async #identify(client: Client): Promise<ServerConnection<Client>> {
    try {
      const connected = { client, report: await this.identify(client), server: this }
      this.#identified.set(client, connected)
      return connected
    } catch (error) {
      this.release(client, true)
      throw error
    }
  }
}

export const isSameRole = (one: ServerReport, other: ServerReport): boolean =>
  one.isPrimary === other.isPrimary &&
  (!one.isPrimary || (one.position.epoch === other.position.epoch && one.instance === other.instance))

export const toPromise = <Result>(run: (done: Done<Result>) => void): Promise<Result> =>
  new Promise((resolve, reject) =>
    run((error, result) => (result === undefined ? reject(error) : resolve(result))),
  )
