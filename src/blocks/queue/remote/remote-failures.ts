import type { BlockContext } from '../../core/block-context.ts'
import { CircuitBreaker } from '../../core/circuit-breaker.ts'
import { type FailureAction, FailurePolicy } from '../../core/failure-policy.ts'
import type { QueueReader } from '../handle/job-state.ts'
import { type Completion, JobFailures } from '../job-failures.ts'
import type { Outcomes } from '../job-outcome.ts'
import type { StoredJob } from '../job-rows.ts'
import type { RemoteLease } from './remote-lease.ts'

type Source = Omit<QueueReader<unknown>, 'read'>

/** A breaker that never opens. The failures of a remote worker may each reach another process, so none can count them. */
export const disabledBreaker = ({ runtime }: BlockContext): CircuitBreaker =>
  new CircuitBreaker(runtime.clock, { attempts: 1 })

/** A server does not know the options of the application's queue, so the `keepMs` that a job was added with applies. */
export const outcomesOf = ({ context, queue, keepMs }: Source, job: StoredJob): Outcomes => ({
  runtime: context.runtime,
  queue,
  keepMs: keepMs ?? job.keepMs,
})

/** The writes that end a failed attempt, as a worker with the options of the lease would make them. */
export function failureCompletion(
  source: Source,
  { job, lease }: { readonly job: StoredJob; readonly lease: RemoteLease },
  error: unknown,
  action: FailureAction,
): Completion {
  const { context, queue } = source
  const where = `queue ${queue}`
  const failures = new JobFailures(context, {
    where,
    outcomes: outcomesOf(source, job),
    policy: new FailurePolicy(context, { kind: 'job', where }, lease),
    breaker: disabledBreaker(context),
    onBreakerChange: () => undefined,
    onTrouble: undefined,
  })
  return failures.completionOf({ ...job, expiresAt: undefined }, error, action)
}
