import { assert } from '../../foundation/assert.ts'
import { DureError, type ErrorCode } from '../../foundation/errors.ts'
import { type SessionId, sessionId } from '../../foundation/ids.ts'
import { encodeCommand } from '../wire/command/codec.ts'
import { withLostMajority } from '../wire/lost-majority.ts'
import { Call, type CallDependencies, type ParkedCall, unexpected } from './call.ts'
import { SequenceWindow } from './sequence-window.ts'

/** Timeout of one call to open a session. Another call follows as long as a write is waiting. */
const OPEN_MS_MAX = 5_000

/** A session of a client in the cluster, and the sequence numbers of its writes. */
export interface Session {
  readonly id: SessionId
  readonly window: SequenceWindow
}

/** Opens a session on the first write, shares it with all waiting writes, and reopens it after it expires. */
export class SessionManager {
  readonly #dependencies: CallDependencies
  readonly #waiting = new Set<ParkedCall>()
  #session: Session | undefined
  #opening: Call<SessionId> | undefined
  /** Why the last attempt to open a session failed. */
  #problem: string | undefined

  constructor(dependencies: CallDependencies) {
    this.#dependencies = dependencies
  }

  get isOpen(): boolean {
    return this.#session !== undefined
  }

  /** Calls `resume` with the session, immediately or once it is open. Each waiting call keeps its own deadline. */
  use(call: Call<never> | Call<unknown>, resume: (session: Session) => void): void {
    if (this.#session !== undefined) return resume(this.#session)
    const parked = call.park(
      () => this.use(call, resume),
      () => {
        const latest = this.#opening?.problem
        return latest === undefined ? this.#problem : withLostMajority(latest, this.#problem)
      },
      () => this.#waiting.delete(parked),
    )
    this.#waiting.add(parked)
    if (this.#opening === undefined) this.#open()
  }

  /** Discards an expired session, so that the next call opens a new one. */
  expired(session: Session): void {
    if (this.#session === session) this.#session = undefined
  }

  /**
   * Ends the session so that the cluster frees its state. `done` is called even on failure, because an idle
   * session expires anyway.
   */
  end(timeoutMs: number, done: () => void): void {
    const session = this.#session
    this.#session = undefined
    if (session === undefined) return done()
    const ending = new Call<void>(this.#dependencies, timeoutMs, done)
    ending.send(
      () => ({
        kind: 'command',
        command: encodeCommand({ kind: 'end-session', logTimeMs: 0, session: session.id }),
      }),
      () => ending.succeed(),
    )
  }

  #open(): void {
    const opening = new Call<SessionId>(this.#dependencies, OPEN_MS_MAX, (error, id) => {
      this.#opening = undefined
      this.#problem = error?.message
      if (id !== undefined) return this.#opened(id)
      assert(error !== undefined, 'opening a session ends with a session or an error')
      const triesAgain = error.retryable && error.code !== 'overloaded' && this.#waiting.size > 0
      if (triesAgain) this.#open()
      else this.#failed(error)
    })
    this.#opening = opening
    opening.send(
      () => ({ kind: 'command', command: encodeCommand({ kind: 'open-session', logTimeMs: 0 }) }),
      (response) => {
        if (response.status !== 'command') return opening.fail(unexpected(response))
        if (response.result.kind === 'session-opened') return opening.succeed(response.result.session)
        if (response.result.kind === 'elsewhere')
          return opening.fail(notSent('unsupported', response.result.message))
        opening.fail(
          notSent(
            'overloaded',
            'the cluster has reached its maximum number of sessions: close unused clients',
          ),
        )
      },
    )
  }

  #opened(id: SessionId): void {
    assert(id !== sessionId(0), 'an opened session has an id')
    this.#session = { id, window: new SequenceWindow() }
    for (const parked of this.#takeWaiting()) parked.resume()
  }

  #failed(error: DureError): void {
    for (const parked of this.#takeWaiting()) parked.fail(notSent(error.code, error.message))
  }

  #takeWaiting(): ParkedCall[] {
    const waiting = [...this.#waiting]
    this.#waiting.clear()
    return waiting
  }
}

/** The error for a write that was never sent, and so certainly did not happen. */
const notSent = (code: ErrorCode, message: string): DureError =>
  new DureError(code, message, { retryable: code !== 'unsupported' && code !== 'data-directory' })
