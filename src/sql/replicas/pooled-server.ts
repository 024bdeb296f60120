import { type Indexed, IndexedSet } from '../../foundation/indexed-set.ts'
import type { Probe } from './probe.ts'
import type { ServerReport } from './server-table.ts'
import { SpeculativeReads, type SpeculativeResult } from './speculative-reads.ts'

/** A connection, and what its server said of itself when it was opened. */
export interface ServerConnection<Client extends object> {
  readonly client: Client
  readonly report: ServerReport
  readonly server: PooledServer<Client>
}

/** Called once. Reads are told of by calls, and not by promises: there are several between a pool and its user, and each of them costs. */
export type Done<Result> = (error: unknown, result?: Result) => void

/** What a read does on the connection that it gets. */
export type Run<Client, Result> = (client: Client, done: Done<Result>) => void

export interface Read<Client, Result> {
  readonly run: Run<Client, Result>
  /** The same read behind a question whether the replica has reached `at`, in one round trip. Undefined where the driver can't send that. */
  readonly speculative?: (client: Client, at: bigint) => Run<Client, SpeculativeResult<Result>> | undefined
  /** Asked after the primary has answered: whether the statement may have written there, so that the session has to note its position. */
  readonly mayWrite: () => boolean
}

/** A replica did not reach a position in time. After `busy` its connection still waits for an answer. */
export type TooOld = 'too-old' | 'busy'

/** One server with its connections. */
export abstract class PooledServer<Client extends object> {
  /** Host, port and database: an address without its user and password. */
  readonly name: string
  readonly probe: Probe
  /** Answered here since this was opened. */
  reads = 0
  failed = 0
  /** Reads that did not find in time what they needed. */
  tooOld = 0
  /** Reads for which the known position of this server was not enough. */
  asked = 0
  /** Reads that needed a round trip of their own to learn where this server is. */
  waited = 0
  /** What went wrong when it was asked last. */
  problem: Error | undefined
  readonly #identified = new WeakMap<Client, ServerConnection<Client>>()
  readonly #speculative: SpeculativeReads
  readonly #running = new IndexedSet<Indexed & { readonly end: (error: Error) => void }>()

  constructor(name: string, probe: Probe) {
    this.name = name
    this.probe = probe
    this.#speculative = new SpeculativeReads(probe)
  }

  /** `isToEnd`: nobody can use it any more. */
  abstract release(client: Client, isToEnd?: boolean): void
  /** A connection of the pool. */
  protected abstract checkOut(done: Done<Client>): void
  /** What its server says of itself. */
  protected abstract identify(client: Client): Promise<ServerReport>
  protected abstract end(): Promise<void>

  get running(): number {
    return this.#running.size
  }

  /** `known`: what the server said last. Connections of another time, when it had another role, are ended. */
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

  /** Reads when this replica has reached `at`, and waits `waitMs` for that. */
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

  /** It did not answer: whoever waits for it is told. */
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

  /** A read ends when its server stops answering: it has no effect, so it can be repeated elsewhere. */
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
