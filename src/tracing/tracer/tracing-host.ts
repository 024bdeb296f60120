/** The tracer's platform dependencies: clocks, random IDs, HTTP, warnings and a timer. */
export interface TracingHost {
  /** Milliseconds since the Unix epoch, with fractions. */
  nowMs(): number
  /** The time since the process began. */
  monotonicMs(): number
  randomHex(digits: number): string
  /** Posts JSON to the collector, and resolves to the status of the response. */
  post(body: string): Promise<number>
  warn(message: string): void
  /**
   * Calls `callback` every second and before the process exits, without keeping the process alive. Returns a function
   * that cancels the calls.
   */
  repeat(callback: () => void): () => void
}
