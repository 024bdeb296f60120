import type { Names } from '../../foundation/check-names.ts'
import type { AfterError, BackoffMs } from '../core/failure-policy.ts'
import type { OnTrouble } from '../core/trouble.ts'
import type { Event } from './event.ts'

export interface SubscribeOptions<Data> {
  /** Maximum number of events that this consumer handles concurrently, each with a different key (default 1). */
  readonly concurrency?: number
  /**
   * Retries an event for this long after its first failure, whatever other events do, and then makes one last attempt.
   * Attempts are unlimited unless `attempts` is set, and the circuit breaker is off unless `outageMs` is set.
   */
  readonly retryForMs?: number | undefined
  /** Maximum attempts before the event is dead-lettered (default 5, or unlimited with `retryForMs`). Retries use exponential backoff with jitter. */
  readonly attempts?: number
  /**
   * How many crashes of its process an event survives in addition to `attempts` (default 0). With `retryForMs`, one more
   * dead-letters the event; by default the fifth does. Finding the event that causes them takes at least four crashes.
   */
  readonly crashes?: number | undefined
  /**
   * Time limit of one attempt (by default there is none). When it passes, `event.signal` is aborted, the attempt fails
   * with a `timeout` error, and the handler can no longer confirm the event or write with `{ holding: event }`. An
   * asynchronous `decode` or schema has a separate limit before the handler starts: `timeoutMs` plus `graceMs`.
   */
  readonly timeoutMs?: number | undefined
  /** How long a handler that has timed out and has not returned keeps its key and counts toward `concurrency` (default 30,000). */
  readonly graceMs?: number | undefined
  /** The delay before a retry: milliseconds, or a function of the number of the attempt that has failed. */
  readonly backoffMs?: BackoffMs | undefined
  /**
   * How long an event can survive an outage (default one hour, or 0 with `retryForMs`). Failures that occur while the circuit breaker is open
   * do not count against `attempts`, until this long after the event's first failure. From then on, all its failures
   * count. 0 disables the circuit breaker.
   */
  readonly outageMs?: number
  /**
   * Where a new consumer group starts: at the oldest retained event (`start`, the default), or at the end of the topic
   * (`now`). An existing group resumes from its committed offsets.
   */
  readonly from?: 'start' | 'now'
  /**
   * What to do if Kafka has deleted events that the group has not handled. `stop` (the default) ends the subscription
   * with `compacted`. `continue` logs the loss, and handles the events that are left, or those of a recreated topic.
   */
  readonly ifExpired?: 'stop' | 'continue' | undefined
  /**
   * Called after each failed attempt. If it returns nothing or throws, the event is retried, and dead-lettered after
   * the last attempt. `{ retryInMs }` chooses the delay of the retry, and `{ snoozeMs }` does so without using an attempt.
   * Later events with the same key wait in both cases.
   */
  readonly onError?:
    | ((error: unknown, event: Event<Data>) => AfterError | Promise<AfterError>)
    | ((error: unknown, event: Event<Data>) => void)
  /**
   * Called for dead letters, when the circuit breaker opens, for an error after `tx.confirm`, and for permanent errors.
   * `webhook(url)` notifies an operator.
   */
  readonly onTrouble?: OnTrouble
}

export const subscribeNames: Names<SubscribeOptions<unknown>> = {
  concurrency: true,
  retryForMs: true,
  attempts: true,
  crashes: true,
  timeoutMs: true,
  graceMs: true,
  backoffMs: true,
  outageMs: true,
  from: true,
  ifExpired: true,
  onError: true,
  onTrouble: true,
}
