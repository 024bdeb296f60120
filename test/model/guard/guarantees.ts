import type { PolicyOutcome } from '../../../src/blocks/service/resilience-policy.ts'
import { APPLIED, defineGuarantees } from '../../support/guarantee.ts'
import type { Operation, Setup } from './generator.ts'

export interface Call extends Pick<Operation, 'ending' | 'duration' | 'obeysSignal'> {
  readonly id: number
  /** For each attempt, the number of functions that were running, including itself. */
  readonly attempts: number[]
  tookMs?: number
  outcome?: PolicyOutcome<number>
}

export interface History extends Setup {
  readonly timeoutMs: number
  readonly calls: Call[]
  readonly states: string[]
  /** The breaker's state after steady traffic to the recovered dependency. */
  stateUnderTraffic?: string
}

export const guarantees = defineGuarantees<History>('guard', {
  *'a guard runs no more functions than its concurrency'({ calls, options: { concurrency = 100 } }) {
    for (const { id, attempts } of calls) {
      if (Math.max(...attempts) === concurrency) yield APPLIED
      if (concurrency !== 'adaptive' && Math.max(...attempts) > concurrency)
        yield `call ${id} ran as one of ${attempts}`
    }
  },
  *'a guarded call ends within its timeout'({ calls, timeoutMs }) {
    for (const { id, tookMs = Infinity } of calls) {
      if (tookMs >= timeoutMs) yield APPLIED
      if (tookMs > timeoutMs + 1) yield `call ${id} took ${tookMs} ms`
    }
  },
  *'a guard retries only failures, up to its attempts'({ calls, options }) {
    for (const { id, attempts, ending } of calls) {
      const isFailure = ending === 'failure' || (ending === 'not found' && options.isFailure === undefined)
      if (attempts.length > 0 && ending !== 'success' && (options.attempts ?? 1) > 1) yield APPLIED
      if (attempts.length > (isFailure ? (options.attempts ?? 1) : 1))
        yield `call ${id} (${ending}) ran ${attempts.length} times`
    }
  },
  *'a guarded call returns only the result of its own function'({ calls }) {
    for (const { id, ending, outcome } of calls) {
      if (!(outcome && 'value' in outcome)) continue
      yield APPLIED
      if (outcome.value !== id || ending !== 'success')
        yield `call ${id} (${ending}) returned ${outcome.value}`
    }
  },
  *'a healthy dependency never opens the breaker'({ isHealthy, states }) {
    if (isHealthy) yield APPLIED
    if (isHealthy && states.length > 0) yield `the breaker was ${states}`
  },
  *'slow successes close the breaker'({ states, stateUnderTraffic }) {
    if (states.includes('open')) yield APPLIED
    if (stateUnderTraffic !== 'closed') yield `the breaker was ${states}`
  },
  *'an idle guard admits a call'({ calls }) {
    const { outcome } = calls.at(-1)!
    if (outcome) yield APPLIED
    if (outcome && 'error' in outcome) yield `the last call failed: ${outcome.error}`
  },
})
