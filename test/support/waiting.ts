// Waits for a condition on real time. Unlike `expect.poll`, these functions also work in hooks, and in the helpers of
// concurrent tests.
import { type Assertion, expect, vi } from 'vitest'

/** Covers the 10 seconds for which a lease outlives a killed process, also on a busy machine. */
export const waitMs = 60_000

interface WaitingOptions {
  /** Default: `waitMs`. */
  readonly timeoutMs?: number
  /** The time between polls. Default: 20 for `until`, and 100 for the others. */
  readonly intervalMs?: number
}

/**
 * Returns the waiting functions, for a test that needs another timeout or interval.
 *
 * ```ts
 * const { until } = waitingWith({ timeoutMs: 120_000 })
 * ```
 */
export function waitingWith({ timeoutMs: timeout = waitMs, intervalMs }: WaitingOptions) {
  /** Polls until `condition` is truthy, and fails at once if it throws. `what` is shown if the wait times out. */
  async function until(condition: () => unknown, what = String(condition)): Promise<void> {
    await vi.waitUntil(condition, { timeout, interval: intervalMs ?? 20, message: `waiting until ${what}` })
  }

  /** Repeats `check` until it does not throw. If the wait times out, it throws the last error. */
  async function untilPasses(check: () => unknown): Promise<void> {
    await vi.waitFor(check, { timeout, interval: intervalMs ?? 100 })
  }

  /** Repeats `read`, also if it throws, until its result matches: `await eventually(() => run.state()).toEqual(…)`. */
  function eventually(read: () => unknown) {
    const poll = (check: (found: Assertion) => void) => untilPasses(async () => check(expect(await read())))
    return {
      toBe: (expected: unknown) => poll((found) => found.toBe(expected)),
      toBeDefined: () => poll((found) => found.toBeDefined()),
      toContain: (expected: unknown) => poll((found) => found.toContain(expected)),
      toEqual: (expected: unknown) => poll((found) => found.toEqual(expected)),
      toMatchObject: (expected: object) => poll((found) => found.toMatchObject(expected)),
    }
  }

  return { until, untilPasses, eventually }
}

export const { until, eventually } = waitingWith({})
