/** The state of one background worker in `dure.health()`. */
export interface WorkerHealth {
  readonly kind:
    | 'queue'
    | 'group'
    | 'saga'
    | 'schedule'
    | 'projection'
    | 'election'
    | 'outbox'
    | 'link'
    | 'service'
    | 'databases'
  /** The name of the block. For a consumer group it is `topic/group`. */
  readonly name: string
  /**
   * - `running`: working, idle, or on standby.
   * - `degraded`: it reaches the store, but has work that waits for a retry, or a handler that hangs. This does not affect `isHealthy`.
   * - `retrying`: a transient error, such as an outage of the store, or a consumer that has not rejoined its group after one.
   * - `failed`: a permanent error, such as a missing role. It needs an operator.
   */
  readonly state: 'running' | 'degraded' | 'retrying' | 'failed'
  /** When the worker entered its current state, in milliseconds since 1970. */
  readonly sinceMs: number
  /** The worker's latest error. Absent while its state is `running`. */
  readonly error?: string
  /** Present while the outbox or a consumer group is far behind, a projection is being built, or an open Kafka transaction withholds events. It does not affect `isHealthy`. */
  readonly warning?: string
}
