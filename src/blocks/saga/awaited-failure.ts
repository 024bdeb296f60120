import { type ErrorDetails, errorFromDetails } from '../../foundation/error-details.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import type { BlockContext } from '../core/block-context.ts'
import { hasCode } from '../core/classify-error.ts'
import type { Failure } from '../core/rows/await-row.ts'
import { readPage } from '../core/rows/read-pages.ts'
import { decodeLocator, findJob } from '../queue/find-job.ts'
import { decodeJobOrError, kindOf, rowKey as queueKey, withoutLabel } from '../queue/job-rows.ts'
import { readSaga, type SagaState, type StepState } from './inspect.ts'
import { readStep } from './storage/decode-rows.ts'
import { jobIdOf } from './storage/fan-out.ts'
import { lastPartOf } from './storage/run-index.ts'
import { rowKey } from './storage/saga-rows.ts'

/** The number of descendants and jobs that one search reads. */
const READS_MAX = 50
/** The number of a step's jobs among which it looks for those that have not ended. */
const LOCATORS_MAX = 1_000

/**
 * Returns the failure that holds up a run: its own, or that of a child or a job that it waits for. The search is bounded,
 * so it can miss one among many healthy jobs or children.
 */
export async function findFailure(
  context: BlockContext,
  run: SagaState | undefined,
): Promise<Failure | undefined> {
  return run && new FailureSearch(context).inRun(run)
}

class FailureSearch {
  readonly #context: BlockContext
  #readsLeft = READS_MAX

  constructor(context: BlockContext) {
    this.#context = context
  }

  async inRun(run: SagaState): Promise<Failure | undefined> {
    if (isFailing(run))
      return {
        error: errorOf(run.errorDetails, run.error),
        isRetried: run.state !== 'stuck' || run.dueAtMs !== undefined || run.isRetrying === true,
      }
    for (const step of run.steps) {
      if (!isOpen(step) || this.#readsLeft === 0) continue
      try {
        const failure = step.child
          ? await this.#inChild(step.child)
          : step.jobs && (await this.#inJobs(run, step))
        if (failure !== undefined) return failure
      } catch (error) {
        // A role for the saga is enough to await its result, and a malformed row must not replace the timeout's error.
        if (!hasCode(error, 'forbidden') && !hasCode(error, 'corrupt')) throw error
      }
    }
    return undefined
  }

  async #inChild({ saga, id }: NonNullable<StepState['child']>): Promise<Failure | undefined> {
    this.#readsLeft--
    const child = await readSaga(this.#context, saga, id)
    const failure = child && (await this.inRun(child))
    return failure && { ...failure, work: failure.work ?? `the child saga ${saga}/${id}` }
  }

  async #inJobs({ saga, id }: SagaState, { name }: StepState): Promise<Failure | undefined> {
    const { store } = this.#context
    const stored = await store.get(rowKey(saga, 'log', id, name))
    const jobs = stored.exists ? readStep(stored, name).jobs : undefined
    if (jobs === undefined) return undefined
    const range = prefixRange(queueKey(jobs.queue, 'used', jobIdOf({ saga, id, token: jobs.token }, '')))
    for (const locator of await readPage(store, range, { limit: LOCATORS_MAX })) {
      if (decodeLocator(locator).hasEnded || this.#readsLeft === 0) continue
      const failure = await this.#inJob(jobs.queue, lastPartOf(locator.key))
      if (failure !== undefined) return failure
    }
    return undefined
  }

  async #inJob(queue: string, id: string): Promise<Failure | undefined> {
    this.#readsLeft--
    const { live } = await findJob(this.#context, queue, id)
    if (live === undefined) return undefined
    const job = decodeJobOrError(kindOf(live.key) === 'run' ? withoutLabel(live).row : live)
    if (job instanceof Error || job.failedAt === undefined || job.errors === undefined) return undefined
    return { error: errorOf(job.details, job.errors[1]), work: `the job ${id} of ${queue}`, isRetried: true }
  }
}

const isOpen = ({ state }: StepState): boolean => state === 'waiting' || state === 'running'

/** An `error` alone does not show this, because a run that is being compensated keeps the one that it failed with. */
const isFailing = ({ state, error, waitsFor, steps }: SagaState): boolean =>
  error !== undefined &&
  (state === 'stuck' ||
    waitsFor.some((name) => name.startsWith('replay ')) ||
    steps.some(
      (step) => step.compensationFailures !== undefined || (isOpen(step) && step.error !== undefined),
    ))

const errorOf = (details: ErrorDetails | undefined, message: string | undefined): Error =>
  details ? errorFromDetails(details) : new Error(message)
