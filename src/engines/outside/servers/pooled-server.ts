import { EarlyReads } from './early-reads.ts'
import type { Probe } from './probe.ts'
import type { ServerReport } from './server-table.ts'

/** A connection, and what its server said of itself when it was opened. */
export interface Connected<Client extends object> {
  readonly client: Client
  readonly report: ServerReport
  readonly server: PooledServer<Client>
}

/** Called once. Reads are told of by calls, and not by promises: there are several between a pool and its user, and each of them costs. */
export type Done<Result> = (error: unknown, result?: Result) => void

/** What a read does on the connection that it gets. */
export type Run<Client, Result> = (client: Client, done: Done<Result>) => void

/** One server with its connections. */
export abstract class PooledServer<Client extends object> {
  /** Host, port and database: an address without its user and password. */
  readonly name: string
  readonly probe: Probe
  readonly early: EarlyReads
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
  readonly #reports = new WeakMap<Client, ServerReport>()
  readonly #running = new Set<(error: Error) => void>()

  constructor(name: string, probe: Probe) {
    this.name = name
    this.probe = probe
    this.early = new EarlyReads(probe)
  }

  /** `isToEnd`: nobody can use it any more. */
  abstract release(client: Client, isToEnd?: boolean): void
  /** A connection of the pool. */
  protected abstract lend(done: Done<Client>): void
  /** What its server says of itself. */
  protected abstract introduce(client: Client): Promise<ServerReport>
  protected abstract end(): Promise<void>

  get running(): number {
    return this.#running.size
  }

  /** `known`: what the server said last. Connections of another time, when it had another role, are ended. */
  connect(known: ServerReport | undefined): Promise<Connected<Client>> {
    return new Promise((resolve, reject) => {
      this.lend((error, client) => {
        if (client === undefined) return reject(error)
        const before = this.#reports.get(client)
        if (before === undefined) {
          this.#introduce(client).then((report) => resolve({ client, report, server: this }), reject)
        } else if (known === undefined || isSameRole(before, known)) {
          resolve({ client, report: before, server: this })
        } else {
          this.release(client, true)
          this.connect(known).then(resolve, reject)
        }
      })
    })
  }

  /** A read, which ends when its server stops answering: it has no effect, so it can be repeated elsewhere. */
  read<Result>(client: Client, run: Run<Client, Result>): Promise<Result> {
    return new Promise((resolve, reject) => {
      this.#running.add(reject)
      run(client, (error, result) => {
        this.#running.delete(reject)
        if (result === undefined) reject(error)
        else resolve(result)
      })
    })
  }

  /** It did not answer: whoever waits for it is told. */
  giveUp(error: Error): void {
    this.problem = error
    for (const reject of this.#running) reject(error)
    this.#running.clear()
  }

  async close(): Promise<void> {
    this.probe.close()
    await this.end()
  }

  async #introduce(client: Client): Promise<ServerReport> {
    try {
      const report = await this.introduce(client)
      this.#reports.set(client, report)
      return report
    } catch (error) {
      this.release(client, true)
      throw error
    }
  }
}

export const isSameRole = (one: ServerReport, other: ServerReport): boolean =>
  one.isPrimary === other.isPrimary &&
  (!one.isPrimary || (one.position.epoch === other.position.epoch && one.instance === other.instance))
