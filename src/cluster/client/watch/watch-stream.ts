import { type Backoff, backoffMs, type JitteredBackoff } from '../../../foundation/backoff.ts'
import { DureError } from '../../../foundation/errors.ts'
import { mark } from '../../../foundation/marks.ts'
import type { KeyRange } from '../../../ports/key-value/key-value-store.ts'
import type { Timer } from '../../../runtime/runtime.ts'
import { type ChangeBatch, compareFeedPositions } from '../../wire/envelope/change-batch.ts'
import type { ErrorResponse } from '../../wire/envelope/envelope.ts'
import type { CursorPosition } from '../../wire/envelope/feed-position.ts'
import { Call, type CallDependencies } from '../call.ts'
import { errorOf } from '../error-response.ts'
import type { OpenWatch } from '../transport.ts'
import { requestCurrentPosition } from './current-position.ts'

export interface WatchEvents {
  /** A node has accepted the watch, starting at this position. */
  ready(position: CursorPosition): void
  /** Called when a batch of changes is available from `take`, or when the stream's `position` has advanced. */
  received(): void
  /** The watch has ended permanently. Batches that were already received can still be taken. */
  ended(error: DureError): void
}

/** The default number of bytes that a node may send ahead of the consumer. */
const WINDOW_BYTES = 1 << 20
/** Timeout of one request for the current position. */
const POSITION_MS_MAX = 5_000
/**
 * A watch is reopened after this long without a message. A node sends one every two seconds, even when nothing changes.
 */
const SILENCE_MS_MAX = 6_000
/** The timeout for the first message, which a node sends at once. It grows with each failed attempt. */
const OPENING_TIMEOUT: Backoff = { firstMs: 1_000, maxMs: SILENCE_MS_MAX }
/** How long to wait for a missing message after a later one has arrived. */
const GAP_MS_MAX = 500
const HELD_MESSAGES_MAX = 256
const RETRY_BACKOFF: JitteredBackoff = { firstMs: 10, maxMs: 1_000, jitter: 'equal' }
/** How long a new watch keeps retrying while nodes refuse it as `overloaded`. */
const OVERLOADED_OPENING_MS = 4_000
/**
 * How long a watch that is resuming keeps retrying while nodes refuse it as `overloaded`. It is longer than for a new
 * watch, because a node may still count the watches of a broken connection toward its limit.
 */
const OVERLOADED_RESUMING_MS = 30_000
/** A watch that no node has served for this long is logged, and again after each such interval. */
const STALLED_MS = 30_000

/** A watch that is open on one node. A `WatchStream` opens a new subscription each time it reconnects. */
interface Subscription {
  readonly openedMs: number
  watch: OpenWatch | undefined
  /** The next expected sequence number. `early` holds the messages that arrived out of order. */
  next: number
  readonly early: Map<number, ChangeBatch>
  heardMs: number
  gapSinceMs: number | undefined
  /** Bytes of changes that the consumer has taken. */
  taken: number
  /** The value of `taken` when the client last extended the node's flow-control window. */
  granted: number
}

/**
 * A callback-based stream of the changes in a range. It opens a watch on one node. If that watch ends, breaks or falls
 * silent, it resumes on any node from the last *received* position, so no network fault causes a gap or a duplicate.
 * Flow control limits how many bytes a node may send ahead of the consumer.
 */
export class WatchStream {
  readonly #dependencies: CallDependencies
  readonly #range: KeyRange
  readonly #events: WatchEvents
  readonly #windowBytes: number
  #position: CursorPosition | undefined
  readonly #received: { batch: ChangeBatch; isCopy: boolean; readonly subscription: Subscription }[] = []
  #receivedBytes = 0
  #subscription: Subscription | undefined
  /** The timer that detects a silent subscription, or, between subscriptions, the backoff before the next one opens. */
  #timer: Timer | undefined
  #failures = 0
  #overloadedSinceMs: number | undefined
  #warnAtMs: number | undefined
  #lastRefusal: string | undefined
  #waitsForRoom = false
  #isReady = false
  #isOver = false

  constructor(
    dependencies: CallDependencies,
    range: KeyRange,
    from: CursorPosition | undefined,
    events: WatchEvents,
    windowBytes = WINDOW_BYTES,
  ) {
    this.#windowBytes = windowBytes
    this.#dependencies = dependencies
    this.#range = range
    this.#position = from
    this.#events = events
  }

  start(): void {
    if (this.#position === undefined) this.#findPosition()
    else this.#open()
  }

  /** All changes in the range up to this position have been received. */
  get position(): CursorPosition | undefined {
    return this.#position
  }

  get isEmpty(): boolean {
    return this.#received.length === 0
  }

  /** The next changes, never an empty batch; undefined when there are none yet. */
  take(): ChangeBatch | undefined {
    const first = this.#received.shift()
    if (first === undefined) return undefined
    const { batch, subscription } = first
    this.#receivedBytes -= batch.sizeBytes
    subscription.taken += batch.sizeBytes
    if (
      subscription === this.#subscription &&
      2 * (subscription.taken - subscription.granted) >= this.#windowBytes
    ) {
      subscription.granted = subscription.taken
      this.#allow(subscription)
    }
    if (this.#waitsForRoom && this.#hasRoom) {
      this.#waitsForRoom = false
      this.#open()
    }
    return batch
  }

  /** Closes the stream. No further event is emitted. */
  close(): void {
    if (this.#isOver) return
    this.#isOver = true
    this.#timer?.cancel()
    this.#endSubscription(false)
  }

  #findPosition(): void {
    const call = new Call<CursorPosition>(this.#dependencies, POSITION_MS_MAX, (error, position) => {
      if (this.#isOver) return
      if (position !== undefined) {
        this.#position = position
        this.#failures = 0
        this.#open()
      } else if (error!.retryable && error!.code !== 'overloaded') {
        this.#lastRefusal = error!.message
        this.#later(() => this.#findPosition(), error!.retryAfterMs ?? 0)
      } else {
        this.#fail(error!)
      }
    })
    requestCurrentPosition(call)
  }

  #open(): void {
    if (this.#isOver) return
    if (this.#dependencies.isClosed) return this.#fail(new DureError('closed', 'the client was closed'))
    if (!this.#hasRoom) {
      this.#waitsForRoom = true
      return
    }
    if (this.#isReady) mark('client/watch-resumed')
    const nowMs = this.#nowMs()
    const subscription: Subscription = {
      openedMs: nowMs,
      watch: undefined,
      next: 1,
      early: new Map(),
      heardMs: nowMs,
      gapSinceMs: undefined,
      taken: 0,
      granted: 0,
    }
    this.#subscription = subscription
    this.#checkLiveness(subscription)
    const { from, to } = this.#range
    subscription.watch = this.#dependencies.transport.watch(
      { kind: 'watch', from, to, after: this.#position!, windowBytes: this.#windowBytes },
      (sequence, batch) => this.#receive(subscription, sequence, batch),
      (reason) => this.#subscriptionEnded(subscription, reason),
    )
  }

  /**
   * Whether the unconsumed changes fill at most half of the flow-control window. Changes received before a reconnect
   * count too, so the buffer of a stalled consumer never exceeds one and a half windows.
   */
  get #hasRoom(): boolean {
    return 2 * this.#receivedBytes <= this.#windowBytes
  }

  #receive(subscription: Subscription, sequence: number, batch: ChangeBatch): void {
    if (subscription !== this.#subscription) return
    subscription.heardMs = this.#nowMs()
    this.#overloadedSinceMs = undefined
    this.#warnAtMs = undefined
    this.#lastRefusal = undefined
    // Ignore a message whose sequence number has already been processed.
    if (sequence < subscription.next) return
    if (sequence > subscription.next) {
      subscription.early.set(sequence, batch)
      if (subscription.early.size > HELD_MESSAGES_MAX) return this.#resumeElsewhere(subscription, false)
      if (subscription.gapSinceMs === undefined) {
        subscription.gapSinceMs = subscription.heardMs
        this.#checkLiveness(subscription)
      }
      return
    }
    if (!this.#isReady) {
      this.#isReady = true
      // Report the position that precedes this batch, so that a watch resumed from that position includes the batch.
      this.#events.ready(this.#position!)
      if (subscription !== this.#subscription) return
    }
    this.#accept(subscription, batch)
    while (subscription === this.#subscription && subscription.early.size > 0) {
      const early = subscription.early.get(subscription.next)
      if (early === undefined) break
      mark('client/watch-batch-overtaken')
      subscription.early.delete(subscription.next)
      this.#accept(subscription, early)
    }
    if (subscription !== this.#subscription) return
    subscription.gapSinceMs = subscription.early.size > 0 ? subscription.heardMs : undefined
    this.#events.received()
    this.#detachBatches()
  }

  /**
   * Copies the batches that the consumer did not take immediately. They are views into larger network messages, which a
   * slow consumer would otherwise keep in memory.
   */
  #detachBatches(): void {
    for (let i = this.#received.length - 1; i >= 0; i--) {
      const waiting = this.#received[i]!
      if (waiting.isCopy) return
      waiting.batch = waiting.batch.copy()
      waiting.isCopy = true
    }
  }

  #accept(subscription: Subscription, batch: ChangeBatch): void {
    subscription.next++
    const position = this.#position!
    const { changes, upTo } = batch
    const first = changes[0]
    const isAfter =
      first === undefined ||
      first.version > position.index ||
      (first.version - position.index === 0 && first.ordinal > position.ordinal)
    if (!isAfter || compareFeedPositions(upTo, position) < 0) {
      const found = `a batch up to ${upTo.index}.${upTo.ordinal} does not follow ${position.index}.${position.ordinal}`
      return this.#fail(new DureError('protocol', `the node sent changes out of order: ${found}`))
    }
    this.#position = { history: position.history, index: upTo.index, ordinal: upTo.ordinal }
    if (changes.length > 0) {
      this.#failures = 0
      this.#received.push({ batch, isCopy: false, subscription })
      this.#receivedBytes += batch.sizeBytes
    } else if (subscription.granted > 0) {
      // Send the flow-control limit again: the last update may have been lost, in which case the node is waiting for
      // it.
      this.#allow(subscription)
    }
  }

  #allow(subscription: Subscription): void {
    subscription.watch?.allow(subscription.granted + this.#windowBytes)
  }

  #subscriptionEnded(subscription: Subscription, reason: ErrorResponse): void {
    if (subscription !== this.#subscription) return
    // The node has already ended the watch, so drop the handle instead of sending a request to end it.
    subscription.watch = undefined
    this.#lastRefusal = reason.message
    if (reason.code === 'overloaded') return this.#overloaded(subscription, reason)
    if (reason.retryable) return this.#resumeElsewhere(subscription, false, reason.retryAfterMs)
    const { code, message, outcome } = reason
    this.#fail(new DureError(code, message, { outcome }))
  }

  /**
   * Handles a node's refusal of the watch as `overloaded`: retries for a limited time, and then reports the error, so
   * that the caller learns of a lasting overload.
   */
  #overloaded(subscription: Subscription, reason: ErrorResponse): void {
    this.#overloadedSinceMs ??= this.#nowMs()
    const refusedMs = this.#nowMs() - this.#overloadedSinceMs
    const retries = this.#isReady
      ? refusedMs < OVERLOADED_RESUMING_MS
      : reason.retryable && refusedMs + reason.retryAfterMs < OVERLOADED_OPENING_MS
    if (retries) this.#resumeElsewhere(subscription, false, reason.retryAfterMs)
    else this.#fail(errorOf({ ...reason, retryable: true }))
  }

  /**
   * Schedules the next liveness check, for when the node will have been silent for too long or a missing message will
   * be overdue, whichever is earlier.
   */
  #checkLiveness(subscription: Subscription): void {
    this.#timer?.cancel()
    const isOpening = subscription.next === 1 && subscription.early.size === 0
    const silenceMs = isOpening ? backoffMs(OPENING_TIMEOUT, this.#failures) : SILENCE_MS_MAX
    const gapAtMs =
      subscription.gapSinceMs === undefined ? Number.POSITIVE_INFINITY : subscription.gapSinceMs + GAP_MS_MAX
    const atMs = Math.min(subscription.heardMs + silenceMs, gapAtMs)
    const leftMs = atMs - this.#nowMs()
    if (leftMs <= 0) return this.#resumeElsewhere(subscription, gapAtMs > atMs)
    this.#timer = this.#dependencies.runtime.timer(leftMs, () => this.#checkLiveness(subscription))
  }

  #resumeElsewhere(subscription: Subscription, isSilent: boolean, retryAfterMs = 0): void {
    // A subscription that worked for a while resets the backoff.
    if (subscription.next > 1 && this.#nowMs() - subscription.openedMs > SILENCE_MS_MAX) this.#failures = 0
    this.#endSubscription(isSilent)
    this.#later(() => this.#open(), retryAfterMs)
  }

  #endSubscription(isSilent: boolean): void {
    const subscription = this.#subscription
    this.#subscription = undefined
    subscription?.watch?.end(isSilent)
  }

  #later(run: () => void, atLeastMs: number): void {
    this.#warnIfStalled()
    const delayMs = Math.max(
      atLeastMs,
      backoffMs(RETRY_BACKOFF, this.#failures++, this.#dependencies.runtime.random.next()),
    )
    this.#timer?.cancel()
    this.#timer = this.#dependencies.runtime.timer(delayMs, () => {
      if (!this.#isOver) run()
    })
  }

  #warnIfStalled(): void {
    this.#warnAtMs ??= this.#nowMs() + STALLED_MS
    if (this.#nowMs() < this.#warnAtMs) return
    this.#warnAtMs = undefined
    this.#dependencies.logger?.warn(
      { event: 'watch-stalled' },
      `no node has served a watch for ${STALLED_MS / 1000} s (${this.#lastRefusal ?? 'no response'}); it keeps retrying: check that this process can reach a node with a replica`,
    )
  }

  #fail(error: DureError): void {
    this.close()
    this.#events.ended(error)
  }

  #nowMs(): number {
    return this.#dependencies.runtime.clock.monotonicMs()
  }
}
