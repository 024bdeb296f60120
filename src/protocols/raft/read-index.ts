import { logIndex } from '../../foundation/ids.ts'
import { mark } from '../../foundation/marks.ts'
import type { Core } from './core.ts'
import type { FastQuorum } from './fast-quorum.ts'
import { sendHeartbeats } from './heartbeats.ts'
import type { Progress } from './tracker/progress.ts'
import type { Tracker } from './tracker/tracker.ts'

/** Reads that one exchange of heartbeats confirms. */
interface ReadRound {
  readonly context: number
  readonly index: number
  readonly tokens: readonly number[]
}

/**
 * Linearizable reads without a log entry (dissertation, 6.4).
 *
 * A round takes all waiting reads, records the commit index and a fresh context, and only then sends heartbeats with
 * that context. So every read of the round started before the heartbeats were sent. Once a majority has responded with
 * this context or a later one, each of those nodes still followed our term *after* the reads started, so no later
 * leader can have committed anything before they started. Everything committed earlier is at or below our commit index,
 * because an entry of our own term is committed (reads wait until it is). A state that includes the recorded index
 * therefore contains every write that finished before these reads started.
 *
 * A context is a counter that increases for the lifetime of this object, and responses count only in their own term. A
 * later read always has a higher context, so a response to an old heartbeat never confirms it.
 *
 * The first read starts a round at once. Reads that arrive while a round is in flight wait for the next one, which
 * starts when that round is confirmed, or with the next heartbeat if it seems lost. A thousand concurrent reads cost
 * two rounds.
 */
export class ReadIndex {
  readonly #core: Core
  readonly #tracker: Tracker
  readonly #fastQuorum: FastQuorum
  #context = 0
  #waiting: number[] = []
  #rounds: ReadRound[] = []

  constructor(core: Core, tracker: Tracker, fastQuorum: FastQuorum) {
    this.#fastQuorum = fastQuorum
    this.#core = core
    this.#tracker = tracker
  }

  get isIdle(): boolean {
    return this.#waiting.length === 0 && this.#rounds.length === 0
  }

  /** Every heartbeat with a higher context is sent later than now. */
  get context(): number {
    return this.#context
  }

  add(token: number): void {
    if (this.#waiting.length > 0) mark('raft/read-round-shared')
    if (!this.#isReady()) mark('raft/read-waited-for-own-term')
    this.#waiting.push(token)
    if (this.#rounds.length === 0) this.#startRound()
  }

  /** Called when the commit index advances. Starts the reads that were waiting for the first commit of this term. */
  onCommit(): void {
    if (this.#rounds.length === 0) this.#startRound()
  }

  onResponse(progress: Progress, context: number): void {
    if (context <= progress.readContext) return
    progress.readContext = context
    const oldest = this.#rounds[0]
    if (oldest !== undefined && !progress.isPreferred && this.#isConfirmed(oldest))
      this.#fastQuorum.completedBy(progress)
    this.#confirm()
  }

  /**
   * Sends the heartbeat that confirms pending reads to all followers, in case the preferred followers are slow to
   * respond.
   */
  hedge(): void {
    const newest = this.#rounds.at(-1)
    if (newest !== undefined) sendHeartbeats(this.#core, this.#tracker, newest.context)
  }

  #isConfirmed({ context }: ReadRound): boolean {
    return this.#tracker.hasQuorum((progress) => progress.readContext >= context)
  }

  /**
   * Rechecks pending reads after a membership change, because the responses so far may be a majority of the new voters.
   */
  onMembership(): void {
    this.#confirm()
  }

  /**
   * Returns the read round ID (context) to put in a periodic heartbeat. Any waiting reads become a new round with that
   * ID. Responses to it also confirm earlier rounds whose messages were lost. With `isNumbered`, the heartbeat gets a new
   * context even if no read waits.
   */
  heartbeatContext(isNumbered: boolean): number {
    if (this.#waiting.length > 0 && this.#isReady()) this.#rounds.push(this.#newRound())
    else if (this.#rounds.length > 0 || isNumbered) this.#context++
    else return 0
    return this.#context
  }

  leadershipLost(): void {
    for (const round of this.#rounds) {
      for (const token of round.tokens) this.#core.refuse(token, 'leadership-lost')
    }
    for (const token of this.#waiting) this.#core.refuse(token, 'leadership-lost')
    this.#rounds = []
    this.#waiting = []
  }

  #confirm(): void {
    const rounds = this.#rounds
    if (rounds.length === 0) return
    let confirmed = 0
    while (confirmed < rounds.length && this.#isConfirmed(rounds[confirmed]!)) confirmed++
    if (confirmed === 0) return
    for (const round of rounds.splice(0, confirmed)) this.#respond(round)
    if (rounds.length === 0) this.#startRound()
  }

  #startRound(): void {
    if (this.#waiting.length === 0 || !this.#isReady()) return
    const round = this.#newRound()
    if (this.#tracker.hasQuorum(() => false)) {
      this.#respond(round)
      return
    }
    this.#rounds.push(round)
    sendHeartbeats(this.#core, this.#tracker, round.context, this.#fastQuorum.defers())
  }

  #newRound(): ReadRound {
    const tokens = this.#waiting
    this.#waiting = []
    return { context: ++this.#context, index: this.#core.commitIndex, tokens }
  }

  #respond(round: ReadRound): void {
    for (const token of round.tokens) this.#core.emit({ type: 'read', token, index: logIndex(round.index) })
  }

  /**
   * Whether the leader may serve reads. Until an entry of its own term is committed, its commit index may lag behind
   * what an earlier leader committed.
   */
  #isReady(): boolean {
    const { log, commitIndex, term } = this.#core
    return log.termAt(commitIndex) === term
  }
}
