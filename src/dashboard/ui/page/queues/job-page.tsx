import type { JobDetails } from '../../../../server/api/blocks/job-schemas.ts'
import type { ErrorDetailsBody } from '../../../../server/api/schemas.ts'
import { href } from '../../view/address.ts'
import { shortKey } from '../../view/short-key.ts'
import { shellText } from '../language.tsx'
import { apiPath, useApi } from '../shell/api.ts'
import { hasTraces } from '../shell/console-info.ts'
import { Loaded } from '../shell/loaded.tsx'
import { navigate } from '../shell/location.ts'
import { CodeBlock, Facts, Json, PageHead, Time } from '../shell/parts.tsx'
import { Table } from '../shell/table.tsx'
import { JobActions } from './job-actions.tsx'
import { queueText, StateBadge } from './job-state.tsx'

const KEY_CHARACTERS_MAX = 120

interface JobPageProps {
  readonly queue: string
  readonly id: string
}

/** One job: its latest error, its data, progress and result, and its failed attempts. */
export function JobPage({ queue, id }: JobPageProps) {
  const polled = useApi<JobDetails>(apiPath`/v1/queues/${queue}/jobs/${id}`)
  const job = polled.found
  const showFailed = (): void => navigate(href(['queues', queue], { state: 'failed' }))
  return (
    <div class="job-page">
      <PageHead
        title={id}
        crumbs={[
          [shellText.value.sections.queues, href(['queues'])],
          [queue, href(['queues', queue])],
        ]}
        badge={job && <StateBadge of={job.state} />}
      >
        {job && <JobActions queue={queue} job={job} onDiscarded={showFailed} />}
      </PageHead>
      <Loaded of={polled}>{(found) => <Job queue={queue} job={found} />}</Loaded>
    </div>
  )
}

function Job({ queue, job }: { readonly queue: string; readonly job: JobDetails }) {
  const text = queueText.value.job
  const { name, key, unique_key: uniqueKey, trace, failures } = job
  const time = (ms: number | undefined) => ms !== undefined && <Time ms={ms} />
  const nameLink = name && <a href={href(['queues', queue], { name })}>{name}</a>
  const keyLink = key && (
    <a href={href(['queues', queue], { key })} title={key}>
      {shortKey(key, KEY_CHARACTERS_MAX)}
    </a>
  )
  const isDataDeleted = job.ended_at_ms !== undefined && !job.is_dead_letter && job.settings === undefined
  const limit = job.settings?.attempts
  const traceLink = trace && hasTraces.value ? <a href={href(['traces', trace])}>{trace}</a> : trace
  return (
    <>
      <Facts
        of={[
          [text.name, nameLink],
          [text.key, keyLink],
          [text.uniqueKey, uniqueKey],
          [text.attempts, limit === undefined ? job.attempts : text.attemptsOf(job.attempts, limit)],
          [text.runs, job.runs !== job.attempts && job.runs],
          [text.priority, job.priority],
          [text.added, time(job.added_at_ms)],
          [text.due, time(job.due_at_ms)],
          [text.started, time(job.started_at_ms)],
          [text.ended, time(job.ended_at_ms)],
          [text.reason, job.state === 'cancelled' && job.error],
          [text.trace, traceLink],
        ]}
      />
      {job.state === 'failed' && !job.is_dead_letter && <p class="banner neutral">{text.notRetriable}</p>}
      {job.error !== undefined && job.state !== 'cancelled' && (
        <section>
          <h2>{job.state === 'failed' ? text.error : text.lastError}</h2>
          <ErrorChain message={job.error} details={job.error_details} />
        </section>
      )}
      <div class="side-by-side">
        {(['data', 'progress', 'result'] as const).map(
          (field) =>
            job[field] !== undefined && (
              <section key={field}>
                <h2>{text[field]}</h2>
                <Json of={job[field]} />
              </section>
            ),
        )}
      </div>
      {job.data === undefined && (
        <p class="footnote">
          {job.is_data_lost ? text.dataLost : isDataDeleted ? text.dataDeleted : text.noData}
        </p>
      )}
      {failures.length > 0 && (
        <section class="job-failures">
          <h2>{text.failures}</h2>
          <Table
            items={failures.toReversed()}
            keyOf={({ attempt, failed_at_ms }) => `${attempt} ${failed_at_ms}`}
            empty=""
            columns={[
              { title: text.attempt, cell: ({ attempt }) => attempt },
              { title: text.ended, cell: ({ failed_at_ms }) => <Time ms={failed_at_ms} /> },
              { title: text.error, kind: 'text', cell: ({ error }) => error },
            ]}
          />
          {failures.at(-1)!.attempt > failures.length && <p class="footnote">{text.someFailures}</p>}
        </section>
      )}
    </>
  )
}

interface ErrorChainProps {
  readonly message: string
  readonly details: ErrorDetailsBody | undefined
}

/** An error and its causes, outermost first, each with its stack trace. */
function ErrorChain({ message, details }: ErrorChainProps) {
  if (details === undefined) return <p class="banner bad">{message}</p>
  return (
    <ol class="error-chain card">
      {[details, ...details.causes].map(({ name, message, code, stack = '' }, depth) => {
        const heading = `${name}: ${message}`
        const frames = stack.startsWith(`${heading}\n`) ? stack.slice(heading.length + 1) : stack
        return (
          <li key={depth}>
            <p>
              {depth > 0 && <span class="quiet">{queueText.value.job.causedBy} </span>}
              <b class="problem">{heading}</b> {code !== undefined && <code>{code}</code>}
            </p>
            {frames !== '' && frames !== heading && <CodeBlock text={frames.replace(/^ +at /gm, 'at ')} />}
          </li>
        )
      })}
    </ol>
  )
}
