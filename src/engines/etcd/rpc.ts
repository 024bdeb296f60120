import { backoffMs, type JitteredBackoff } from '../../foundation/backoff.ts'
import { DureError } from '../../foundation/errors.ts'
import { isCommitTooLarge, markCommitTooLarge } from '../../ports/key-value/limits.ts'
import type { Call } from '../core/call.ts'
import type { Connection } from './connection/connection.ts'
import type { Connections } from './connection/connections.ts'
import { type CallResult, classifyResult } from './connection/grpc-status.ts'
import { RequestFailed } from './connection/identity.ts'
import { toDureError } from './connection/to-dure-error.ts'

/**
 * The upper limit on the timeout of a request's first attempt. After a timeout, the request is retried on another etcd
 * member with the timeout doubled.
 */
const ATTEMPT_MS_MAX = 1_000
const RETRY_BACKOFF: JitteredBackoff = { firstMs: 10, maxMs: 200, jitter: 'equal' }
/**
 * The maximum number of logins for one request. If etcd still rejects it after that, the cause is not an expired token.
 */
const LOG_INS_MAX = 3

export interface RequestOptions {
  /** Whether the request writes the caller's data. If so, the call's outcome is `unknown` until a response arrives. */
  readonly effect?: boolean
  /** Whether the request is unsafe to retry. The call then ends as soon as its outcome is unknown. */
  readonly once?: boolean
}

/** Sends requests, retrying on this and other members until there is a response or the call times out. */
export class Rpc {
  readonly connections: Connections

  constructor(connections: Connections) {
    this.connections = connections
  }

  /**
   * Returns the response body. Throws a `DureError`, which is a `RequestRejected` if etcd refused the request
   * permanently.
   */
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
        call.problem = `${connection.endpoint.authority} did not respond within ${Math.round(attemptMs)} ms`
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
      // Switch to another member, except after "too many requests": that means the leader is overloaded, so switching
      // would not help.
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

  /**
   * Logs in again. Returns undefined on success, or the gRPC result if the login failed, as on an overloaded member.
   */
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

/** A permanent refusal from etcd. `ended` keeps etcd's original error for callers that can handle it. */
export class RequestRejected extends DureError {
  readonly ended: CallResult

  constructor(ended: CallResult, call: Call) {
    const error = toDureError(ended, call.isOutcomeUnknown ? 'unknown' : 'failed')
    const { code, message, outcome, retryable } = error
    super(code, message, { outcome, retryable })
    this.ended = ended
    if (isCommitTooLarge(error)) markCommitTooLarge(this)
  }
}

function retryDelayMs(attempt: number): number {
  return backoffMs(RETRY_BACKOFF, attempt, Math.random())
}
