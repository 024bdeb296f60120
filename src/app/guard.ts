import {
  Guarded,
  type GuardedAnswer,
  type GuardOptions,
  type GuardWithFallback,
} from '../blocks/service/guard.ts'
import { nodeTime } from '../runtime/node/node-time.ts'

/**
 * Puts a deadline, a circuit breaker and a limit on running calls around any function; tries again where `attempts` says so.
 *
 * ```ts
 * const price = guard(fetchPrice, { fallback: () => lastKnown })
 * const { value, isFallback } = await price('sku-7')
 * ```
 *
 * With a `fallback` the answer says whether it is one. Without, what the function throws is passed on.
 *
 * Errors: `timeout` when it did not return in time; `unavailable` while the breaker is open, at once; `overloaded` when too many calls wait.
 */
export function guard<Arguments extends readonly unknown[], Result>(
  run: (...given: Arguments) => Result | Promise<Result>,
  options: GuardWithFallback<Arguments, Result>,
): (...given: Arguments) => Promise<GuardedAnswer<Result>>
export function guard<Arguments extends readonly unknown[], Result>(
  run: (...given: Arguments) => Result | Promise<Result>,
  options?: GuardOptions,
): (...given: Arguments) => Promise<Result>
export function guard<Arguments extends readonly unknown[], Result>(
  run: (...given: Arguments) => Result | Promise<Result>,
  options: GuardOptions & Partial<GuardWithFallback<Arguments, Result>> = {},
): (...given: Arguments) => Promise<Result | GuardedAnswer<Result>> {
  const guarded = new Guarded(nodeTime, run, options)
  const { fallback } = options
  return async (...given) => {
    const outcome = await guarded.call(given)
    if (!('error' in outcome)) {
      return fallback === undefined ? outcome.value : { value: outcome.value, isFallback: false }
    }
    const { error, kind } = outcome
    if (fallback === undefined || kind === 'answer') throw error
    return { value: await fallback(error, ...given), isFallback: true, error }
  }
}
