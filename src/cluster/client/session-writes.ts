import type { SessionId } from '../../foundation/ids.ts'
import { mark } from '../../foundation/marks.ts'
import { Queue } from '../../foundation/queue.ts'
import { encodeCommand } from '../wire/command/codec.ts'
import type { Command, CommandResult } from '../wire/command/command.ts'
import type { WriteRequirements } from '../wire/envelope/envelope.ts'
import { type Call, type CallDependencies, type ParkedCall, unexpected } from './call.ts'
import { sessionExpired } from './complete-write.ts'
import { type Session, SessionManager } from './session.ts'

/** A session remembers the responses of what is in flight: more writes wait in line. */
const WRITES_IN_FLIGHT_MAX = 8_192

/** What tells a write apart from a retry of it. */
export interface WriteSequence {
  readonly session: SessionId
  readonly sequence: number
  readonly lowWater: number
}

export interface SessionWrite {
  /** See `WriteOptions`. */
  readonly acknowledge?: number
  readonly requirements?: WriteRequirements
  /** Made anew for each attempt. */
  command(position: WriteSequence): Command
  /** Ends the call, by every result but an expired session. */
  completeWrite(result: CommandResult): void
}

/** Writes that the cluster tells apart by session and sequence number, so that each happens once. */
export class SessionWrites {
  readonly #sessions: SessionManager
  readonly #queue = new Queue<ParkedCall>()
  #inFlight = 0
  #isReleasing = false

  constructor(dependencies: CallDependencies) {
    this.#sessions = new SessionManager(dependencies)
  }

  /** Whether the next write needs nobody's consent to be sent. */
  get isReady(): boolean {
    return this.#sessions.isOpen
  }

  send<Value>(call: Call<Value>, write: SessionWrite): void {
    this.#sessions.use(call as Call<unknown>, (session) => {
      if (this.#inFlight < WRITES_IN_FLIGHT_MAX) return this.#send(call, write, session)
      this.#queue.push(
        call.park(
          () => this.send(call, write),
          () => `${WRITES_IN_FLIGHT_MAX} writes of this client are under way already`,
        ),
      )
    })
  }

  /** No more writes come, and nobody waits for the answer to one. */
  end(timeoutMs: number, done: () => void): void {
    this.#sessions.end(timeoutMs, done)
  }

  #send<Value>(call: Call<Value>, write: SessionWrite, session: Session): void {
    const { id, window } = session
    const sequence = window.take()
    this.#inFlight++
    call.onEnd(() => {
      window.release(sequence)
      this.#inFlight--
      this.#release()
    })
    const attemptsBefore = call.attempts
    call.send(
      () => ({
        kind: 'command',
        command: encodeCommand(write.command({ session: id, sequence, lowWater: window.lowWater })),
        ...(write.acknowledge !== undefined && { acknowledge: write.acknowledge }),
        ...(write.requirements && { requirements: write.requirements }),
      }),
      (response) => {
        if (response.status !== 'command') return call.fail(unexpected(response))
        if (response.result.kind !== 'session-expired') return write.completeWrite(response.result)
        this.#sessions.expired(session)
        // It may have run under this session, and nobody can tell any more.
        if (call.attempts > attemptsBefore + 1) return call.fail(sessionExpired())
        mark('client/session-reopened')
        call.endStage()
        this.send(call, write)
      },
    )
  }

  /** Writes in line go on while there is room. In a loop: each may end at once, and so make room for the next. */
  #release(): void {
    if (this.#isReleasing) return
    this.#isReleasing = true
    while (this.#inFlight < WRITES_IN_FLIGHT_MAX && this.#queue.size > 0) this.#queue.shift()!.resume()
    this.#isReleasing = false
  }
}
