/** Retries that fail quickly delay nothing. */
const TOLERATED_MS = 1_000
/** Bounds how long the retries wait after a slow failure. */
const DEBT_MS_MAX = 60_000

/**
 * Compares the time that a worker spends on retries that fail again with the time for its other jobs. In queue order, 300 jobs
 * that each run into a timeout of 10 seconds would make every new job wait for 50 minutes, for as long as they are retried.
 */
export class RetryShare {
  #debtMs = 0

  /** Whether jobs that have not failed should go first. */
  get isExceeded(): boolean {
    return this.#debtMs > TOLERATED_MS
  }

  record(runMs: number, hasFailedAgain: boolean): void {
    const debtMs = this.#debtMs + (hasFailedAgain ? runMs : -Math.max(runMs, 1))
    this.#debtMs = Math.min(Math.max(debtMs, 0), DEBT_MS_MAX)
  }

  /** Call it when only retries are waiting. */
  reset(): void {
    this.#debtMs = 0
  }
}
