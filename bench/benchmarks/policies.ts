import {
  bulkhead,
  circuitBreaker,
  handleAll,
  retry,
  SamplingBreaker,
  TimeoutStrategy,
  timeout,
  wrap,
} from 'cockatiel'
import { guard } from '../../src/entries/index.ts'
import { costOfCalls } from '../measurement/cost-of-calls.ts'
import { figuresTable } from '../report/figures-table.ts'
import type { Report, Settings } from './benchmark.ts'

/** A deadline, a bulkhead, retries and a breaker around a function that returns at once. */
export async function policies(settings: Settings): Promise<Report> {
  const [usual, faster] = [cockatiel({ abortOnReturn: true }), cockatiel({ abortOnReturn: false })]
  const value = () => 1
  const promise = async () => 1
  const calls = {
    'guard, a value': guard(value, { attempts: 3 }),
    'guard, a promise': guard(promise, { attempts: 3 }),
    'cockatiel, a promise': () => usual.execute(promise),
    'cockatiel with abortOnReturn: false, a promise': () => faster.execute(promise),
  }
  const data = await costOfCalls(calls, settings.rounds)
  return {
    benchmark: 'policies',
    data,
    text: figuresTable('policies, and what the function returns', 'µs', data),
  }
}

/** By default, cockatiel also aborts its signal after a success. `guard` does not. */
function cockatiel({ abortOnReturn }: { readonly abortOnReturn: boolean }) {
  const breaker = new SamplingBreaker({ threshold: 0.5, duration: 10_000 })
  return wrap(
    timeout(5_000, { strategy: TimeoutStrategy.Aggressive, abortOnReturn }),
    bulkhead(100, 100),
    retry(handleAll, { maxAttempts: 2 }),
    circuitBreaker(handleAll, { halfOpenAfter: 5_000, breaker }),
  )
}
