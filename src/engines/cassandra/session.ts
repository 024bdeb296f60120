import type { Client, types } from 'cassandra-driver'
import { backoffMs } from '../../foundation/backoff.ts'
import { ScanAbortedError } from '../../ports/key-value/scan-aborted-error.ts'
import { ownIo } from '../../tracing/own-io.ts'
import type { Call } from '../core/call.ts'
import { type Connection, connect, type Driver } from './connect.ts'
import { codeOf, mayLackTable, recordFailure, tooManyTombstones } from './failures.ts'
import { driverLevel, overlappingLevel } from './levels.ts'
import { type EngineLog, LimitWarnings } from './limit-warnings.ts'
import { nodeCount, tooFewNodes } from './node-count.ts'
import type { ConsistencyLevel, Settings } from './options.ts'
import { PaxosQueue } from './paxos-queue.ts'
import { hasTable } from './schema.ts'

/** The key of a Cassandra partition: a number, or the key prefix of an entity in a table with `partitionAt`. */
export type Bucket = number | Buffer

export interface Statement {
  readonly text: string
  readonly values: unknown[]
  readonly bucket: Bucket
  readonly level: ConsistencyLevel
  /**
   * Whether the statement is a plain write or a lightweight transaction; omitted for a read. Every write is idempotent,
   * so it is safe to resend.
   */
  readonly writes?: 'plainly' | 'conditionally'
  /** For a scan: a read of a single key of the same bucket, which passes too few tombstones to be aborted. */
  readonly probe?: Statement
  /** For a statement without a LIMIT: the number of rows to fetch, and the `pageState` of the previous result. */
  readonly page?: { readonly fetchSize: number; readonly pageState?: string }
}

/** The result of one attempt; undefined if the call timed out first. */
type Attempt = { readonly value: types.ResultSet } | { readonly error: unknown } | undefined

const PAUSE_MS = 16
const DOUBLINGS_MAX = 4

/** The connections of one store. */
export class Session {
  readonly settings: Settings
  readonly #driver: Driver
  readonly #paxos = new PaxosQueue<types.ResultSet>()
  readonly #warnings: LimitWarnings
  #connecting: Promise<Connection> | undefined
  #connection: Connection | undefined

  constructor(driver: Driver, settings: Settings, log?: EngineLog) {
    this.settings = settings
    this.#driver = driver
    this.#warnings = new LimitWarnings(settings, log)
  }

  /** The table's `default_time_to_live` when the store connected, which its first statement does. */
  get defaultTtlSeconds(): number {
    return this.#connection?.defaultTtlSeconds ?? 0
  }

  async execute(call: Call, statement: Statement): Promise<readonly types.Row[]> {
    return (await this.resultOf(call, statement)).rows ?? []
  }

  /** Retries a statement until it gets a response or the call times out. */
  async resultOf(call: Call, statement: Statement): Promise<types.ResultSet> {
    let tookMs = 0
    let isBucketReadable = false
    for (let attempt = 0; ; attempt++) {
      if (call.isInterrupted || attempt > 0) await backOff(call, attempt, tookMs)
      if (call.remainingMs <= 0) throw call.timeoutError()
      const connection = this.#connection ?? (await this.#connect(call))
      if (connection === undefined) continue
      const [leftMs, wasUnknown] = [call.remainingMs, call.isOutcomeUnknown]
      const ended = await this.#send(connection, call, statement)
      tookMs = leftMs - call.remainingMs
      if (ended === undefined) continue
      if ('value' in ended) {
        this.#warnings.forwardTombstones(ended.value.info.warnings, statement.values)
        this.#warnings.checkSize(connection.client)
        return ended.value
      }
      const { error } = ended
      if (this.#provesNoWrite(error, statement)) call.isOutcomeUnknown = wasUnknown
      await this.#refuseUnfitCluster(connection.client, call, error)
      recordFailure(this.#driver, call, error)

      // The driver's protocol version does not carry the reason for a read failure. A scan that fails both before and
      // after its bucket has served a single key is not failing because of an outage.
      const { probe, bucket } = statement
      if (probe === undefined || codeOf(error) !== this.#driver.types.responseErrorCodes.readFailure) continue
      if (isBucketReadable)
        throw new ScanAbortedError('invalid', tooManyTombstones(this.settings, bucket), { cause: error })
      await this.execute(call, probe)
      isBucketReadable = true
    }
  }

  async close(): Promise<void> {
    if (this.#connection !== undefined) return this.#connection.client.shutdown()
    // Do not wait for an attempt to connect. If it fails, it cleans up after itself, and no call is left to report to.
    void this.#connecting?.then(({ client }) => client.shutdown()).catch(() => undefined)
  }

  async #connect(call: Call): Promise<Connection | undefined> {
    this.#connecting ??= ownIo(() => connect(this.#driver, this.settings))
    const connecting = this.#connecting
    const ended = await call.waitForShared(connecting)
    if (ended === undefined) return undefined
    if ('value' in ended) this.#connection = ended.value
    else {
      if (this.#connecting === connecting) this.#connecting = undefined
      recordFailure(this.#driver, call, ended.error)
    }
    return this.#connection
  }

  #send({ client, replicas }: Connection, call: Call, statement: Statement): Promise<Attempt> {
    const { text, values, bucket, writes } = statement
    const level = writes ? statement.level : overlappingLevel(this.settings, statement.level, replicas)
    const { consistencies } = this.#driver.types
    const options = {
      prepare: true,
      consistency: consistencies[driverLevel(this.settings, level)],
      serialConsistency: consistencies[driverLevel(this.settings, 'serial')],
      // Most statements have their own LIMIT, so the driver's paging is disabled.
      fetchSize: 0,
      ...statement.page,
    }
    const send = async () => {
      if (writes !== undefined) call.isOutcomeUnknown = true
      return ownIo(() => client.execute(text, values, options))
    }
    if (level !== 'serial' && writes !== 'conditionally') return call.waitForShared(send())
    const identity = writes ? undefined : JSON.stringify([text, values])
    return call.wait<Attempt>(call.remainingMs, (settle) =>
      this.#paxos.add(
        { bucket: typeof bucket === 'number' ? bucket : bucket.toString('latin1'), identity, send },
        settle,
      ),
    )
  }

  /**
   * "Unavailable" proves that nothing was written only for a plain write: a lightweight transaction has several rounds,
   * and may report too few replicas after an earlier round took effect.
   */
  #provesNoWrite(error: unknown, { writes }: Statement): boolean {
    const { unauthorized, unavailableException } = this.#driver.types.responseErrorCodes
    return codeOf(error) === unauthorized || (writes === 'plainly' && codeOf(error) === unavailableException)
  }

  /** Throws if an error that is usually transient has a cause that waiting would not remove. */
  async #refuseUnfitCluster(client: Client, call: Call, cause: unknown): Promise<void> {
    const { required = 0 } = cause as { readonly required?: number }
    const nodes = nodeCount(client, this.settings)
    if (codeOf(cause) === this.#driver.types.responseErrorCodes.unavailableException && required > nodes)
      throw call.error('invalid', tooFewNodes(this.settings, nodes, required), { cause })
    if (!mayLackTable(this.#driver, cause)) return
    // If this lookup fails, the statement is retried, and the call keeps the statement's error as its problem.
    const found = await call.waitForShared(hasTable(client, this.settings))
    if (found === undefined || 'error' in found || found.value) return
    const message = `the table ${this.settings.table} does not exist any more: open the store again to create an empty one`
    throw call.error('invalid', message, { cause })
  }
}

/**
 * Waits before a retry, using exponential backoff with jitter. The base delay is at least as long as the last attempt
 * took. Without backoff, the lightweight transactions of several clients would keep preempting each other.
 */
export function backOff(call: Call, attempt: number, tookMs = 0): Promise<undefined> {
  const firstMs = Math.max(PAUSE_MS, tookMs)
  const maxMs = Math.max(PAUSE_MS, call.remainingMs / 4)
  const retry = Math.min(attempt, DOUBLINGS_MAX)
  return call.pause(backoffMs({ firstMs, maxMs, jitter: 'full' }, retry, Math.random()))
}
