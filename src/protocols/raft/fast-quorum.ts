import { mark } from '../../foundation/marks.ts'
import type { Core } from './core.ts'
import type { Progress } from './tracker/progress.ts'
import type { Tracker } from './tracker/tracker.ts'

/**
 * A busy leader sends entries and read confirmations at once only to the followers that it needs for a quorum. The
 * others get them in one batch per `hedgeIntervalMs`, which saves most of their messages and syncs. A follower whose
 * response completes a quorum is preferred from then on, so a slow or dead follower is replaced after one interval.
 *
 * This only delays messages, as any network may. What counts as a quorum does not change.
 */
export class FastQuorum {
  readonly #core: Core
  readonly #tracker: Tracker
  /** The followers in order of preference. The first ones, enough for a quorum, get every message immediately. */
  #order: Progress[] = []
  #lastRequestMs = Number.NEGATIVE_INFINITY
  #dueMs = Number.POSITIVE_INFINITY

  constructor(core: Core, tracker: Tracker) {
    this.#core = core
    this.#tracker = tracker
  }

  /** The time at which the delayed messages for the remaining followers must be sent. Infinite if none are delayed. */
  get dueMs(): number {
    return this.#dueMs
  }

  /**
   * Chooses, from the current members, the followers that get messages immediately. It prefers the node IDs that follow
   * the leader's own, so that different leaders choose different followers.
   */
  reset(): void {
    const { peers } = this.#tracker
    const { id } = this.#core
    this.#order = [...peers.filter((peer) => peer.id > id), ...peers.filter((peer) => peer.id < id)]
    this.#dueMs = Number.POSITIVE_INFINITY
    this.#choose()
  }

  /**
   * Called for each append or read confirmation. Returns true if only the followers needed for a quorum should get the
   * message now, and the other followers later.
   */
  defers(): boolean {
    const { nowMs, config } = this.#core
    const { hedgeIntervalMs = 0 } = config
    const isBusy = nowMs - this.#lastRequestMs < hedgeIntervalMs
    this.#lastRequestMs = nowMs
    if (!isBusy || this.#order.at(-1)?.isPreferred !== false) return false
    mark('raft/followers-deferred')
    // Round the send time up to a multiple of the interval, so that the delayed batches of many Raft groups on a node
    // share one message.
    this.#dueMs = Math.min(this.#dueMs, (Math.floor(nowMs / hedgeIntervalMs) + 1) * hedgeIntervalMs)
    return true
  }

  /** Returns true, once, when the deferred messages are due. */
  takeDue(): boolean {
    if (this.#core.nowMs < this.#dueMs) return false
    this.#dueMs = Number.POSITIVE_INFINITY
    return true
  }

  /** Records that this follower's response completed a quorum, so that it gets messages immediately from now on. */
  completedBy(progress: Progress): void {
    if (progress.isPreferred) return
    mark('raft/fast-quorum-changed')
    // Make this follower the most preferred, and sort the others by replication progress. The slowest preferred
    // follower then drops out of the set that gets messages immediately.
    const others = this.#order.filter((peer) => peer !== progress)
    others.sort((a, b) => b.match - a.match || b.readContext - a.readContext)
    this.#order = [progress, ...others]
    this.#choose()
  }

  #choose(): void {
    for (const peer of this.#order) peer.isPreferred = false
    for (const peer of this.#order) {
      if (this.#tracker.hasQuorum(({ isPreferred }) => isPreferred)) break
      peer.isPreferred = !peer.isLearner
    }
  }
}
