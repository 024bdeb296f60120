/** A problem that the application's operator should know about, as passed to `onTrouble`. It is also logged. */
export interface Trouble {
  /**
   * - `dead-letter`: a job or an event was dead-lettered.
   * - `failing`: a job, an event or a scheduled run has been failing for a minute, and is still being retried.
   * - `stuck`: a saga, a projection or one key of a consumer group cannot continue without intervention.
   * - `failed`: a worker has a permanent error, such as a missing role or a malformed row.
   * - `handler-error`: application code threw, and will not be retried: after `tx.confirm`, in a scheduled run, or in the body of a saga.
   * - `unusual`: the calls of a service deviate from their usual pattern.
   * - `cluster`: a node reports on its majority, its replicas or dead letters.
   */
  readonly kind: 'dead-letter' | 'failing' | 'stuck' | 'failed' | 'handler-error' | 'unusual' | 'cluster'
  /** Names the affected queue, topic or other building block, for example `group payment of topic orders`. */
  readonly where: string
  /** The latest error, or a description of what is unusual. */
  readonly error: string
  /** The name of the job that the error belongs to, if it has one. */
  readonly jobName?: string
}
