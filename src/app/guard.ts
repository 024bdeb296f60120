import {
  type GuardedAnswer,
  type GuardOptions,
  type GuardWithFallback,
  ResiliencePolicy,
} from '../blocks/service/resilience-policy.ts'
import { nodeTime } from '../runtime/node/node-time.ts'

/**
 * Wraps a function in a timeout, a circuit breaker and a concurrency limit. A failed call is retried if `attempts` is
 * above 1.
 *
 * ```ts
 * const price = guard(fetchPrice, { fallback: () => lastKnown })
 * const { value, isFallback } = await price('sku-7')
 * ```
 *
 * With a `fallback`, the result is `{ value, isFallback }`. Without one, the function's errors are rethrown.
 *
 * Errors: `timeout` when the function did not return in time; `unavailable`, immediately, while the breaker is open; `overloaded` when too
 * many calls are waiting.
 */
export function guard<Arguments extends readonly unknown[], Result>(
  run: (...args: Arguments) => Result | Promise<Result>,
  options: GuardWithFallback<Arguments, Result>,
): (...args: Arguments) => Promise<GuardedAnswer<Result>>
export function guard<Arguments extends readonly unknown[], Result>(
  run: (...args: Arguments) => Result | Promise<Result>,
  options?: GuardOptions,
): (...args: Arguments) => Promise<Result>
export function guard<Arguments extends readonly unknown[], Result>(
  run: (...args: Arguments) => Result | Promise<Result>,
  options: GuardOptions & Partial<GuardWithFallback<Arguments, Result>> = {},
): (...args: Arguments) => Promise<Result | GuardedAnswer<Result>> {
  const policy = new ResiliencePolicy(nodeTime, run, options)
  const { fallback } = options
  return async (...args) => {
    const outcome = await policy.call(args)
    if (!('error' in outcome)) {
      return fallback === undefined ? outcome.value : { value: outcome.value, isFallback: false }
    }
    const { error, kind } = outcome
    if (fallback === undefined || kind === 'expected') throw error
    return { value: await fallback(error, ...args), isFallback: true, error }
  }
}
