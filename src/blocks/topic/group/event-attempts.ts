import type { AttemptCounts, FailurePolicy } from '../../core/failure-policy.ts'
import type { Entry } from './lane-entry.ts'
import type { FailedEvent, LatestFailure } from './storage/failed-events.ts'

/** Only a program other than Dure can publish a longer id or key, which might not fit into the event's row. */
const NAME_CHARACTERS_MAX = 2_048

/** What the attempts of one event have amounted to. It continues those of earlier members, unless the event has been replayed since. */
export class EventAttempts {
  counts: AttemptCounts = { counted: 0 }
  /** How often the handler has started. */
  runs = 0
  /** How many deliveries to remote consumers have expired. */
  crashes = 0
  /** See `FailedEvent.unended`. */
  unended = 0
  firstError = ''
  retryAtMs: number | undefined
  failure: LatestFailure | undefined
  /** When the latest attempt started, which decides whether it is the last. */
  startedAtMs = 0
  readonly #slot: number
  readonly #entry: Entry

  constructor(slot: number, entry: Entry, before: FailedEvent | undefined) {
    this.#slot = slot
    this.#entry = entry
    if (before === undefined || before.replay !== entry.replay?.version) return
    this.counts = before.counts
    this.runs = before.runs
    this.crashes = before.crashes ?? 0
    this.unended = before.unended ?? 0
    this.firstError = before.firstError
    this.retryAtMs = before.retryAtMs
    this.failure = before.failure
  }

  /** The number of the latest attempt. */
  get number(): number {
    return this.counts.counted
  }

  start(policy: FailurePolicy<never>, nowMs: number): void {
    if (this.retryAtMs !== undefined) {
      this.counts = policy.afterWait(this.counts, this.retryAtMs, nowMs)
      // If this attempt is refunded, the same wait must not be excluded again.
      this.retryAtMs = nowMs
    }
    this.counts = { ...this.counts, counted: this.number + 1 }
    this.startedAtMs = nowMs
  }

  /** Excludes the latest attempt from the attempt count. */
  refund(): void {
    this.counts = { ...this.counts, counted: this.number - 1 }
  }

  /** Records why the event waits, and until when. */
  waits(error: string, retryAtMs: number, wait?: LatestFailure['wait']): void {
    const { id, key, timeMs } = this.#entry.event
    this.retryAtMs = retryAtMs
    this.failure = {
      id: id.slice(0, NAME_CHARACTERS_MAX),
      key: key.slice(0, NAME_CHARACTERS_MAX),
      publishedAtMs: timeMs,
      // In an outage the errors are equal, and thousands of events then keep one string each instead of two.
      error: error === this.firstError ? this.firstError : error,
      sinceMs: this.failure?.sinceMs ?? Math.floor(this.startedAtMs),
      wait,
    }
  }

  get row(): FailedEvent {
    const { event, replay } = this.#entry
    return {
      partition: event.partition,
      offset: event.offset,
      slot: this.#slot,
      counts: this.counts,
      runs: this.runs,
      crashes: this.crashes || undefined,
      unended: this.unended || undefined,
      firstError: this.firstError,
      retryAtMs: this.retryAtMs,
      replay: replay?.version,
      failure: this.failure,
    }
  }

  /** What `row` would be after a `refund`. */
  get beforeLatest(): FailedEvent {
    return { ...this.row, counts: { ...this.counts, counted: this.number - 1 } }
  }
}
