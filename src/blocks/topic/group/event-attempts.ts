import type { AttemptCounts, FailureAction, FailurePolicy } from '../../core/failure-policy.ts'
import type { Entry } from './lane-entry.ts'
import type { FailedEvent, FailedEvents } from './storage/failed-events.ts'

/** What the attempts of one event have amounted to. It continues those of earlier members, unless the event has been replayed since. */
export class EventAttempts {
  counts: AttemptCounts = { counted: 0 }
  /** How often the handler has started. */
  runs = 0
  firstError = ''
  /** When the retry is due, if the application chose that time. */
  retryAtMs: number | undefined
  /** When the latest attempt started, which decides whether it is the last. */
  startedAtMs = 0
  /** Whether the event has needed more than one attempt, here or in an earlier member. */
  isRecorded: boolean
  /** How many deliveries to remote consumers have expired. */
  #crashes = 0
  readonly #failures: FailedEvents
  readonly #entry: Entry

  constructor(failures: FailedEvents, entry: Entry) {
    this.#failures = failures
    this.#entry = entry
    const before = failures.get(entry.event)
    this.isRecorded = before !== undefined
    if (before === undefined || before.replay !== entry.replay?.version) return
    this.counts = before.tries
    this.runs = before.runs
    this.firstError = before.firstError
    this.retryAtMs = before.retryAtMs
    this.#crashes = before.crashes ?? 0
  }

  /** The number of the latest attempt. */
  get number(): number {
    return this.counts.counted
  }

  start(nowMs: number): void {
    this.counts = { ...this.counts, counted: this.number + 1 }
    this.startedAtMs = nowMs
  }

  /** Excludes the latest attempt from the attempt count. */
  refund(): void {
    this.counts = { ...this.counts, counted: this.number - 1 }
    if (this.runs > 0) this.record()
  }

  /** Counts the crash of a remote consumer. Returns undefined if it is an ordinary failure. */
  crashed({ crashesMax, freeCrashes }: FailurePolicy<never>): FailureAction | undefined {
    if (++this.#crashes >= crashesMax) return 'fail'
    return this.#crashes <= freeCrashes ? { snoozeMs: 0 } : undefined
  }

  /** Keeps the counts for the slot's next owner, and returns them. */
  record(): FailedEvent {
    const failure = this.#with(this.counts)
    this.isRecorded = true
    this.#failures.record(this.#entry.event, failure)
    return failure
  }

  /** What `record` would return after a `refund`. */
  get beforeLatest(): FailedEvent {
    return this.#with({ ...this.counts, counted: this.number - 1 })
  }

  #with(tries: AttemptCounts): FailedEvent {
    return {
      tries,
      runs: this.runs,
      crashes: this.#crashes || undefined,
      firstError: this.firstError,
      retryAtMs: this.retryAtMs,
      replay: this.#entry.replay?.version,
    }
  }
}
