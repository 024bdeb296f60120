/** The services of the process that the tracer depends on. */
export interface TracingHost {
  /** Milliseconds since the Unix epoch, with fractions. */
  nowMs(): number
  /** The time since the process began. */
  monotonicMs(): number
  randomHex(digits: number): string
  /** Posts JSON to the collector, and resolves to the status of the response. */
  post(body: string): Promise<number>
  warn(message: string): void
  /** Calls back each second and before the process ends, without keeping it alive. Returns a function that stops this. */
  repeat(callback: () => void): () => void
}
