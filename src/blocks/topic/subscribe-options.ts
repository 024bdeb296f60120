import type { Names } from '../../foundation/check-names.ts'
import type { AfterError, BackoffMs } from '../core/failure-policy.ts'
import type { OnTrouble } from '../core/trouble.ts'
import type { Event } from './event.ts'

export interface SubscribeOptions<Data> {
  /** Maximum number of events that this consumer handles concurrently, each with a different key (default 1). */
  readonly concurrency?: number
  /**
   * How long an event is retried, from the start of its first failed attempt (default 23 hours, or unlimited if `attempts` is
   * set). It is dead-lettered if one last attempt then fails. Time without a member does not count, and a snooze starts it again.
   */
  readonly retryForMs?: number | undefined
  /** Maximum attempts before the event is dead-lettered, however short an outage is. By default only `retryForMs` limits them. */
  readonly attempts?: number | undefined
  /**
   * How many crashes of its process an event survives in addition to `attempts` (default 0). If it is retried by time, one more
   * dead-letters the event; by default the fifth does. Finding the event that causes them takes at least four crashes.
   */
  readonly crashes?: number | undefined
  /**
   * Time limit of one attempt, or `Infinity`. When it passes, `event.signal` is aborted, the attempt fails
   * with a `timeout` error, and the handler can no longer confirm the event or write with `{ holding: event }`. An
   * asynchronous `decode` or schema has a separate limit before the handler starts: `timeoutMs` plus `graceMs`.
   * By default the signal aborts after an hour, other keys then use the handler's place, and its key waits until it returns.
   */
  readonly timeoutMs?: number | undefined
  /** How long a handler that has timed out and has not returned keeps its key and counts toward `concurrency` (default 30,000). */
  readonly graceMs?: number | undefined
  /** The delay before a retry: milliseconds, or a function of the number of the attempt that has failed. The default is exponential backoff with jitter. */
  readonly backoffMs?: BackoffMs | undefined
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
   * Later events with the same key wait in both cases. After an error of `decode` or the schema, `event.data` is not validated.
   */
  readonly onError?:
    | ((error: unknown, event: Event<Data>) => AfterError | Promise<AfterError>)
    | ((error: unknown, event: Event<Data>) => void)
  /**
   * Called for dead letters, when an event has been failing for a minute, for an error after `tx.confirm`, and for permanent errors.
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
  from: true,
  ifExpired: true,
  onError: true,
  onTrouble: true,
}
