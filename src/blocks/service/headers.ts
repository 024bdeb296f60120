/** The HTTP headers that are sent with a service call. */
export const headers = {
  /** Deadline propagation: the milliseconds that the caller will still wait. It is relative, because clocks differ. */
  timeoutMs: 'dure-timeout-ms',
  /** The name of the called service. It separates the idempotency keys of services that share a store. */
  service: 'dure-service',
  idempotencyKey: 'idempotency-key',
} as const
