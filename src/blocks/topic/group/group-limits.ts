/** Bounds the memory of one member. The simulator and tests use smaller values, to reach them with few events. */
export interface GroupLimits {
  /**
   * Size of the buffered events, each counted with `EVENT_OVERHEAD_BYTES`. Beyond it, the longest per-key queues are
   * left in the log.
   */
  readonly bufferBytes: number
  /** Payloads kept for events that wait for a retry. Beyond it, a retry reads its payload from the log again. */
  readonly retryBytes: number
  /** Keys that wait for a free handler. Reading further would not start any event sooner. */
  readonly readyKeys: number
  /** Keys with unfinished events, including those that wait for a retry. */
  readonly keys: number
  /** Done rows that a slot remembers. The others are found by a scan when they can be deleted. */
  readonly doneRows: number
}

export const EVENT_OVERHEAD_BYTES = 2_048

export const GROUP_LIMITS: GroupLimits = {
  bufferBytes: 16 << 20,
  retryBytes: 8 << 20,
  readyKeys: 1_000,
  keys: 10_000,
  doneRows: 128,
}
