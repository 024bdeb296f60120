import type { Client, types } from 'cassandra-driver'
import { backoffMs } from '../../foundation/backoff.ts'
import { DureError } from '../../foundation/errors.ts'
import type { Call } from '../core/call.ts'
import { type ConsistencyLevel, portOf, type Settings } from './options.ts'
import { prepareSchema } from './schema.ts'

export type Driver = Pick<typeof import('cassandra-driver'), 'Client' | 'errors' | 'policies' | 'types'>

export interface Statement {
  readonly text: string
  readonly values: unknown[]
  readonly level: ConsistencyLevel
  /**
   * Whether the statement is a plain write or a lightweight transaction; omitted for a read. Every write is idempotent,
   * so it is safe to resend.
   */
  readonly writes?: 'plainly' | 'conditionally'
}

const PAUSE_MS = 16
const DOUBLINGS_MAX = 4
const RECONNECT_MS = 1_000

/** The connections of one store. */
export class Session {
  readonly settings: Settings
  readonly #driver: Driver
  readonly #client: Client
  #connecting: Promise<void> | undefined
  #isReady = false

  constructor(driver: Driver, settings: Settings) {
    this.settings = settings
    this.#driver = driver
    const { endpoints, dataCenter, username, password, tls } = settings
    this.#client = new driver.Client({
      contactPoints: [...endpoints],
      protocolOptions: { port: portOf(endpoints[0]!) },
      localDataCenter: dataCenter,
      policies: {
        // Turn off the driver's own retries, because they would hide from us that a failed attempt may have written.
        retry: new driver.policies.retry.FallthroughRetryPolicy(),
        reconnection: new driver.policies.reconnection.ConstantReconnectionPolicy(RECONNECT_MS),
      },
      ...(username !== undefined && password !== undefined && { credentials: { username, password } }),
      ...(tls !== undefined && { sslOptions: { rejectUnauthorized: true, ...tls } }),
    })
  }

  /** Retries a statement until it gets a response or the call times out. */
  async execute(call: Call, statement: Statement): Promise<readonly types.Row[]> {
    let tookMs = 0
    for (let attempt = 0; ; attempt++) {
      if (call.isInterrupted || attempt > 0) await backOff(call, attempt, tookMs)
      if (call.remainingMs <= 0) throw call.timeoutError()
      if (!this.#isReady && !(await this.#connect(call))) continue
      const leftMs = call.remainingMs
      const rows = await this.#send(call, statement)
      if (rows !== undefined) return rows
      tookMs = leftMs - call.remainingMs
    }
  }

  async close(): Promise<void> {
    // The driver ignores `shutdown()` while connecting, so also schedule a shutdown for when the connection attempt
    // ends.
    if (!this.#isReady) void this.#connecting?.finally(() => this.#client.shutdown()).catch(() => undefined)
    await this.#client.shutdown()
  }

  async #connect(call: Call): Promise<boolean> {
    this.#connecting ??= this.#client.connect().then(() => prepareSchema(this.#client, this.settings))
    const connecting = this.#connecting
    const ended = await call.waitForShared(connecting)
    if (ended === undefined) return false
    if ('value' in ended) this.#isReady = true
    else {
      if (this.#connecting === connecting) this.#connecting = undefined
      this.#recordFailure(call, ended.error)
    }
    return this.#isReady
  }

  async #send(call: Call, { text, values, level, writes }: Statement): Promise<types.Row[] | undefined> {
    const { consistencies, responseErrorCodes: codes } = this.#driver.types
    const wasUnknown = call.isOutcomeUnknown
    if (writes !== undefined) call.isOutcomeUnknown = true
    // Every statement has its own LIMIT, so the driver's paging is disabled.
    const options = { prepare: true, consistency: consistencies[level], fetchSize: 0 }
    const ended = await call.waitForShared(this.#client.execute(text, values, options))
    if (ended === undefined) return undefined
    if ('value' in ended) return ended.value.rows ?? []
    const { code } = ended.error as { readonly code?: unknown }
    // Only these errors prove that nothing was written. "Unavailable" proves it only for a plain write: a lightweight
    // transaction has several rounds, and may report too few replicas after an earlier round took effect.
    const wasNotBegun =
      code === codes.unauthorized || (writes === 'plainly' && code === codes.unavailableException)
    if (wasNotBegun) call.isOutcomeUnknown = wasUnknown
    this.#recordFailure(call, ended.error)
    return undefined
  }

  /**
   * Records an attempt's error as the call's latest problem, or throws if the error is permanent, such as a wrong
   * password.
   */
  #recordFailure(call: Call, error: unknown): void {
    if (error instanceof DureError) throw error
    const { errors, types } = this.#driver
    const ofHosts = error instanceof errors.NoHostAvailableError ? Object.values(error.innerErrors ?? {}) : []
    const isWrongOption = (each: unknown): boolean =>
      each instanceof errors.AuthenticationError || each instanceof errors.ArgumentError
    const cause = (ofHosts.find(isWrongOption) ?? error) as Error
    const { syntaxError, unauthorized, invalid, configError } = types.responseErrorCodes
    const isFinal =
      isWrongOption(cause) ||
      (cause instanceof errors.ResponseError &&
        [syntaxError, unauthorized, invalid, configError].includes(cause.code))
    if (isFinal) throw call.error('invalid', `Cassandra rejected the request: ${cause.message}`, { cause })
    call.problem = cause.message
  }
}

/**
 * Waits before a retry, using exponential backoff with jitter. The base delay is at least as long as the last attempt
 * took. Without backoff, lightweight transactions on one key would keep preempting each other's Paxos rounds.
 */
export function backOff(call: Call, attempt: number, tookMs = 0): Promise<undefined> {
  const firstMs = Math.max(PAUSE_MS, tookMs)
  const maxMs = Math.max(PAUSE_MS, call.remainingMs / 4)
  const retry = Math.min(attempt, DOUBLINGS_MAX)
  return call.pause(backoffMs({ firstMs, maxMs, jitter: 'full' }, retry, Math.random()))
}
