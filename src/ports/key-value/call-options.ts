export interface CallOptions {
  /** Aborts the call with the error code `aborted`. */
  readonly signal?: AbortSignal | undefined
  /** Time limit for the call, including retries (default 5,000 ms). The server applies the same deadline. */
  readonly timeoutMs?: number | undefined
}
