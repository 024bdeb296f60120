import { useState } from 'preact/hooks'
import type { RunDetails, RunStep } from '../../../../server/api/blocks/saga-routes.ts'
import { formatCount } from '../../common/scale.ts'
import { href } from '../../view/address.ts'
import { shellText } from '../language.tsx'
import { get } from '../polling/server.ts'
import { apiPath } from '../shell/api.ts'
import { ErrorReport } from '../shell/error-report.tsx'
import { CodeBlock, Time } from '../shell/parts.tsx'
import { isRetried, runHref, sagaText } from './saga-state.tsx'

const LINKED_JOBS_MAX = 10
const RESULTS_TIMEOUT_MS = 60_000

interface StepProps {
  readonly run: RunDetails
  readonly step: RunStep
}

/** What is shown below a step: its attempts, links to its child and its jobs, and its result or error. */
export function StepNotes({ run, step }: StepProps) {
  const text = sagaText.value
  const { failures, due_at_ms, child, jobs, error, error_details } = step
  return (
    <div class="notes">
      {(step.state === 'skipped' || step.state === 'undo-skipped') && (
        <span>{text.skippedBy[step.state]}</span>
      )}
      {failures > 0 && <span>{text.failures(failures)}</span>}
      {due_at_ms !== undefined && (
        <span>
          {isRetried(step) ? text.nextRetry : text.resumes} <Time ms={due_at_ms} />
        </span>
      )}
      {child !== undefined && (
        <span>
          {text.child} <a href={runHref(child)}>{`${child.saga}/${child.id}`}</a>
        </span>
      )}
      {jobs !== undefined && <JobLinks {...jobs} />}
      {step.result_preview !== undefined && <StepResult key={step.ended_at_ms} run={run} step={step} />}
      {error !== undefined && <ErrorReport message={error} details={error_details} />}
    </div>
  )
}

/** Links to the failed jobs of a step, or to its first jobs if none has failed. */
function JobLinks({ queue, count, ended, id_prefix = '', failed_ids = [] }: NonNullable<RunStep['jobs']>) {
  const text = sagaText.value
  const hasFailed = failed_ids.length > 0
  // The ids arrive sorted as text, which puts #11 before #5.
  const failed = failed_ids.toSorted((left, right) => left.length - right.length)
  const first = Array.from({ length: Math.min(count, LINKED_JOBS_MAX) }, (_, i) => `${id_prefix}${i}`)
  return (
    <>
      <a href={href(['queues', queue])}>
        {queue}:{' '}
        {ended === undefined
          ? text.allJobs(formatCount(count))
          : text.jobs(formatCount(ended), formatCount(count))}
      </a>
      <span class="job-links">
        {hasFailed ? text.failedJobs : count > 0 && text.jobList}
        {(hasFailed ? failed : first).map((id) => (
          <a key={id} href={href(['queues', queue, 'jobs', id])}>
            #{id.slice(id_prefix.length)}
          </a>
        ))}
        {!hasFailed && count > first.length && '…'}
      </span>
    </>
  )
}

/** The start of a result. The rest can be large, so it is not polled, but loaded when the user expands it. */
function StepResult({ run, step }: StepProps) {
  const [whole, setWhole] = useState('…')
  const load = (): Promise<string> =>
    get<RunDetails>(
      apiPath`/v1/sagas/${run.saga}/runs/${run.id}`,
      { results: 'true' },
      { timeoutMs: RESULTS_TIMEOUT_MS },
    ).then(
      ({ steps }) => JSON.stringify(steps.find(({ name }) => name === step.name)?.result, null, 2),
      (error: Error) => shellText.value.notLoaded(error.message),
    )
  return (
    <details
      class="error-report step-result"
      onToggle={(event) => event.currentTarget.open && load().then(setWhole)}
    >
      <summary>
        {sagaText.value.result} <samp>{step.result_preview}</samp>
      </summary>
      <CodeBlock text={whole} />
    </details>
  )
}
