import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import type { JobSummary } from '../../../../server/api/blocks/job-schemas.ts'
import type { EndedJobs, QueueSummary } from '../../../../server/api/blocks/queue-routes.ts'
import { href } from '../../view/address.ts'
import { shortKey } from '../../view/short-key.ts'
import { shellText } from '../language.tsx'
import { apiPath, useApi } from '../shell/api.ts'
import { isReadOnly } from '../shell/console-info.ts'
import { KeyFilter, Search } from '../shell/list-filters.tsx'
import { address, hrefWith } from '../shell/location.ts'
import { Count, LinkTabs, Time } from '../shell/parts.tsx'
import { type Column, PagedTable, usePage } from '../shell/table.tsx'
import { actionsOf, JobActions, SelectionActions, StateActions } from './job-actions.tsx'
import { COUNTED_STATES, isCounted, queueText, StateBadge, titleOf } from './job-state.tsx'

const ENDED_STATES = ['done', 'cancelled', 'expired'] as const
const STATES = [...COUNTED_STATES, ...ENDED_STATES] as const
/** Counting a long history costs more than a page of it. */
const HISTORY_POLL_MS = 10_000
/** About as many characters as the column of keys has room for. */
const KEY_CHARACTERS_MAX = 18

interface JobListProps {
  readonly queue: string
  readonly counts: QueueSummary | undefined
}

/** Lists a queue's jobs, filtered by the `state`, `name` and `key` parameters of the URL. */
export function JobList({ queue, counts }: JobListProps) {
  const { list, job } = queueText.value
  const { state, name, key } = address.value.query
  const ended = useApi<EndedJobs>(apiPath`/v1/queues/${queue}/history`, {}, HISTORY_POLL_MS).found
  const history = Object.values(ended ?? {}).some((count) => count > 0) ? ended : undefined
  // The counts cover the whole queue, so they are hidden when the list is filtered by name or key.
  const countOf = (each: (typeof STATES)[number] | undefined) => {
    if (each === undefined || (name ?? key) !== undefined) return undefined
    const count = isCounted(each) ? counts?.[each] : history?.[each]
    return count === undefined ? undefined : <Count of={count} isBad={each === 'failed'} />
  }
  const section = useRef<HTMLElement>(null)
  // Scroll to the list when its filter changes. Users can filter by clicking counts and keys higher up the page, where
  // the list may be out of sight.
  useLayoutEffect(() => {
    const isOutOfSight = section.current!.getBoundingClientRect().top > 0.75 * innerHeight
    if ((state ?? name ?? key) !== undefined && isOutOfSight) section.current!.scrollIntoView()
  }, [state, name, key])
  return (
    <section class="job-list" ref={section}>
      <div class="list-filters">
        <h2>{list.title}</h2>
        <KeyFilter
          purgePath={apiPath`/v1/queues/${queue}/purge`}
          purged="jobs"
          byName={{ label: job.name, clear: list.allNames }}
        />
        <Search label={job.id} verb={list.open} hrefOf={(id) => href(['queues', queue, 'jobs', id])} />
      </div>
      <LinkTabs
        label={list.byState}
        tabs={[undefined, ...STATES].map((each) => ({
          text: each === undefined ? shellText.value.all : titleOf(each),
          href: hrefWith({ state: each }),
          isCurrent: each === state,
          count: countOf(each),
        }))}
      />
      {/* The key clears the selection when the filter or the page changes. */}
      <JobTable key={href([], address.value.query)} queue={queue} hasHistory={history !== undefined} />
    </section>
  )
}

function JobTable({ queue, hasHistory }: { readonly queue: string; readonly hasHistory: boolean }) {
  const { list, job: text } = queueText.value
  const { state, name, key } = address.value.query
  // The Failed tab lists only dead letters, so that the list matches the count on the tab. Discarded jobs appear only
  // in the list of all jobs.
  const polled = usePage<JobSummary>(apiPath`/v1/queues/${queue}/jobs`, {
    state: state === 'failed' ? 'dead' : state,
    name,
    key,
    newest_first: hasHistory && (state === 'failed' || !isCounted(state)) ? 'true' : undefined,
  })
  const [selectedIds, setSelectedIds] = useState<readonly string[]>([])
  const jobs = polled.found?.items ?? []
  const selectable = isReadOnly.value ? [] : jobs.filter((job) => actionsOf(job).length > 0)
  // Ignore selected jobs that are no longer displayed, so that a bulk action affects only jobs that the user can see.
  const selected = selectable.filter(({ id }) => selectedIds.includes(id))
  const checkbox = (job: JobSummary) =>
    selectable.includes(job) && (
      <input
        type="checkbox"
        aria-label={list.select(job.id)}
        checked={selected.includes(job)}
        onChange={({ currentTarget: { checked } }) =>
          setSelectedIds((ids) => (checked ? [...ids, job.id] : ids.filter((id) => id !== job.id)))
        }
      />
    )
  const columns: readonly (Column<JobSummary> | false)[] = [
    selectable.length > 0 && {
      title: list.selection,
      header: <span class="unseen">{list.selection}</span>,
      kind: 'select',
      cell: checkbox,
    },
    {
      title: list.job,
      kind: 'name',
      cell: (job) => (
        <>
          <a
            href={href(['queues', queue, 'jobs', job.id])}
            title={job.name === undefined ? job.id : `${job.name} ${job.id}`}
          >
            {job.name === undefined ? (
              job.id
            ) : (
              <>
                {job.name} <span class="quiet">{job.id}</span>
              </>
            )}
          </a>
          <Summary job={job} />
        </>
      ),
    },
    state === undefined && { title: text.state, cell: (job) => <StateBadge of={job.state} /> },
    jobs.some((job) => job.key !== undefined) && {
      title: text.key,
      cell: ({ key }) =>
        key && (
          <a class="job-key" href={hrefWith({ key })} title={key}>
            {shortKey(key, KEY_CHARACTERS_MAX)}
          </a>
        ),
    },
    {
      title: text.attempts,
      kind: 'number',
      cell: (job) => (
        <>
          <Count of={job.attempts} />
          {job.runs !== job.attempts && <span class="quiet"> {text.runCount(job.runs)}</span>}
        </>
      ),
    },
    { title: list.time, cell: (job) => <JobTime job={job} /> },
    selectable.length > 0 && {
      title: shellText.value.actions,
      kind: 'actions',
      cell: (job) => <JobActions queue={queue} job={job} />,
    },
  ]
  return (
    <>
      {selectable.length > 0 && (
        <div class="job-selection">
          <label>
            <input
              type="checkbox"
              checked={selected.length === selectable.length}
              indeterminate={selected.length > 0 && selected.length < selectable.length}
              onChange={(event) =>
                setSelectedIds(event.currentTarget.checked ? selectable.map(({ id }) => id) : [])
              }
            />
            {list.selectPage}
          </label>
          <span role="status" class="quiet">
            {selected.length > 0 && list.selected(selected.length)}
          </span>
          <div class="buttons">
            {selected.length > 0 ? (
              <SelectionActions queue={queue} jobs={selected} onDone={() => setSelectedIds([])} />
            ) : (
              isCounted(state) && <StateActions queue={queue} state={state} filter={{ name, key }} />
            )}
          </div>
        </div>
      )}
      <PagedTable
        of={polled}
        keyOf={({ id, ended_at_ms }) => `${id} ${ended_at_ms}`}
        empty={list.none}
        columns={columns.filter((column) => column !== false)}
      />
    </>
  )
}

/** Shows one timestamp for a job: when it ended, when it is due if it is delayed, or otherwise when it was added. */
function JobTime({ job }: { readonly job: JobSummary }) {
  const text = queueText.value.job
  const [label, ms] =
    job.ended_at_ms !== undefined
      ? [text.ended, job.ended_at_ms]
      : job.state === 'delayed'
        ? [text.due, job.due_at_ms]
        : [text.added, job.added_at_ms]
  return ms === undefined ? null : (
    <>
      <span class="quiet">{label}</span> <Time ms={ms} />
    </>
  )
}

function Summary({ job }: { readonly job: JobSummary }) {
  const value = (job.state === 'running' && job.progress_preview) || (job.result_preview ?? job.data_preview)
  return (
    <>
      {job.error !== undefined && <p class={job.state === 'cancelled' ? 'quiet' : 'problem'}>{job.error}</p>}
      {value !== undefined && <p class="quiet">{value}</p>}
    </>
  )
}
