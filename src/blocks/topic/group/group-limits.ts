/** Bounds the memory of one member. The simulator and tests use smaller values, to reach them with few events. */
export interface GroupLimits {
  /**
   * The maximum total size of the buffered events, including `EVENT_OVERHEAD_BYTES` for each. Beyond it, events are
   * evicted from the longest per-key queues, and read from the log again later.
   */
  readonly bufferBytes: number
  /**
   * The maximum total size of the payloads that are kept in memory for events that wait for a retry. Beyond it, a retry
   * reads its payload from the log again.
   */
  readonly retryBytes: number
  /**
   * Reading the log pauses once this many keys wait for a free handler, because reading further would not start any
   * event sooner.
   */
  readonly readyKeys: number
  /**
   * The maximum number of keys with unfinished events. Only keys that wait for a retry can reach it, because the others count
   * toward `bufferBytes`. So many failing keys mean an outage, and further events are better left in the log.
   */
  readonly keys: number
  /**
   * How many rows that mark single events as done are remembered in memory per slot (virtual partition), for later
   * deletion. Further rows are found by scanning the store.
   */
  readonly doneRows: number
}

export const EVENT_OVERHEAD_BYTES = 2_048

export const GROUP_LIMITS: GroupLimits = {
  bufferBytes: 16 << 20,
  retryBytes: 8 << 20,
  readyKeys: 1_000,
  keys: 50_000,
  doneRows: 128,
}
