import { backoffMs, type JitteredBackoff } from '../../foundation/backoff.ts'
import { DureError } from '../../foundation/errors.ts'
import type { Call } from '../core/call.ts'
import type { Connection } from './connection/connection.ts'
import type { Connections } from './connection/connections.ts'
import { type CallResult, classifyResult } from './connection/grpc-status.ts'
import { RequestFailed } from './connection/identity.ts'
import { toDureError } from './connection/to-dure-error.ts'

/** One attempt waits no longer than this before the next one asks elsewhere; twice as long each time. */
const ATTEMPT_MS_MAX = 1_000
const RETRY_BACKOFF: JitteredBackoff = { firstMs: 10, maxMs: 200, jitter: 'equal' }
/** Password, then certificate: more often than that it is no matter of an old token. */
const LOG_INS_MAX = 3

export interface RequestOptions {
  /** It does what the call wants: while it is on its way the call's outcome is unknown. */
  readonly effect?: boolean
  /** Not safe to repeat: when it may have happened the call ends. */
  readonly once?: boolean
}

/** Requests that are repeated, here and at other members, until an answer or the deadline of their call. */
export class Rpc {
  readonly connections: Connections

  constructor(connections: Connections) {
    this.connections = connections
  }

  /** The body of the answer. Throws a `DureError`; `RequestRejected` for what etcd will not do. */
  async request(
    call: Call,
    path: string,
    message: Buffer,
    options: RequestOptions = {},
  ): Promise<Uint8Array> {
    const isEffect = options.effect === true
    let logIns = 0
    for (let attempt = 0; ; attempt++) {
      const connection = this.connections.inUse ?? (await this.#connect(call))
      const leftMs = call.remainingMs
      if (leftMs <= 0) throw call.timeoutError()
      const attemptMs =
        options.once === true ? leftMs : backoffMs({ firstMs: ATTEMPT_MS_MAX, maxMs: leftMs }, attempt)
      const { token } = this.connections
      const wasUnknown = call.isOutcomeUnknown
      if (isEffect) call.isOutcomeUnknown = true
      const ended = await call.wait<CallResult>(attemptMs, (resolve) =>
        connection.call(path, message, attemptMs, token, resolve),
      )
      if (ended === undefined) {
        call.problem = `${connection.endpoint.authority} did not answer in ${Math.round(attemptMs)} ms`
        this.connections.failOver(connection)
        if (options.once === true) throw call.timeoutError()
        continue
      }
      const verdict = classifyResult(ended)
      if (isEffect && verdict !== 'unknown') call.isOutcomeUnknown = wasUnknown
      if (verdict === 'ok') return ended.body
      call.problem = ended.message
      if (verdict === 'final') throw new RequestRejected(ended, call)
      if (verdict === 'log-in') {
        if (!this.connections.canLogIn || logIns === LOG_INS_MAX) throw new RequestRejected(ended, call)
        const failure = await this.#logIn(call, connection, token)
        if (failure === undefined) {
          logIns++
        } else {
          call.problem = failure.message
          if (classifyResult(failure) === 'final') throw new RequestRejected(failure, call)
          this.connections.failOver(connection)
          await this.#pause(call, attempt, failure)
        }
        continue
      }
      if (verdict === 'unknown' && options.once === true && isEffect) throw new RequestRejected(ended, call)
      // A member that is asked too much is asked again, and no other: it is the leader that cannot keep up.
      if (!/too many requests/.test(ended.message)) this.connections.failOver(connection)
      await this.#pause(call, attempt, ended)
    }
  }

  async #connect(call: Call) {
    for (let attempt = 0; ; attempt++) {
      const connected = await call.waitForShared(this.connections.connect())
      if (connected === undefined) {
        call.problem = this.connections.problem ?? call.problem
        throw call.timeoutError()
      }
      if ('value' in connected) return connected.value
      const { error } = connected
      if (!(error instanceof DureError)) throw error
      call.problem = error.message
      if (!error.retryable) throw call.error(error.code, error.message, { cause: error })
      const delayMs = retryDelayMs(attempt)
      if (call.remainingMs <= delayMs) throw call.error('unavailable', error.message, { retryable: true })
      await call.pause(delayMs)
    }
  }

  /** What became of the login instead of success: a member may be too busy for it. */
  async #logIn(
    call: Call,
    connection: Connection,
    refused: string | undefined,
  ): Promise<CallResult | undefined> {
    const done = await call.waitForShared(this.connections.logIn(connection, refused))
    if (done === undefined) throw call.timeoutError()
    if ('value' in done) return undefined
    if (done.error instanceof RequestFailed) return done.error.ended
    throw done.error
  }

  async #pause(call: Call, attempt: number, ended: CallResult): Promise<void> {
    const delayMs = retryDelayMs(attempt)
    if (call.remainingMs <= delayMs) throw toDureError(ended, call.isOutcomeUnknown ? 'unknown' : 'failed')
    await call.pause(delayMs)
  }
}

/** What etcd refused for good, with its own words for those who know a way on. */
export class RequestRejected extends DureError {
  readonly ended: CallResult

  constructor(ended: CallResult, call: Call) {
    const { code, message, outcome, retryable } = toDureError(
      ended,
      call.isOutcomeUnknown ? 'unknown' : 'failed',
    )
    super(code, message, { outcome, retryable })
    this.ended = ended
  }
}

function retryDelayMs(attempt: number): number {
  return backoffMs(RETRY_BACKOFF, attempt, Math.random())
}
