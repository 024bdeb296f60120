import type { DeclaredSchedule, ScheduleSummary } from '../../../../server/api/blocks/schedule-routes.ts'
import { formatCount } from '../../common/scale.ts'
import { href } from '../../view/address.ts'
import { scheduleMessages } from '../../view/messages/schedule-messages.ts'
import { localized, messages, shellText } from '../language.tsx'
import { apiPath, send } from '../shell/api.ts'
import { ChangeButton } from '../shell/change-button.tsx'
import { ErrorReport } from '../shell/error-report.tsx'
import { Loaded } from '../shell/loaded.tsx'
import { Badge, duration, fullTime, NotFound, PageHead, type SectionProps, Time } from '../shell/parts.tsx'
import { PagedTable } from '../shell/table.tsx'
import { now } from '../state.ts'
import { type Schedule, useSchedules } from './use-schedules.ts'

const text = localized(scheduleMessages)

/** `#/schedules` lists all schedules. `#/schedules/declared` is a released address of the same page. */
export const SchedulesSection = ({ path: [kind = 'declared'] }: SectionProps) =>
  kind === 'declared' ? <ScheduleList /> : <NotFound />

function ScheduleList() {
  const names = text.value
  const { page, error } = useSchedules()
  return (
    <>
      <PageHead title={shellText.value.sections.schedules} />
      {page !== undefined && error !== undefined && (
        <Loaded of={{ found: undefined, error }}>{() => null}</Loaded>
      )}
      <PagedTable
        of={{ found: page, error: page === undefined ? error : undefined }}
        keyOf={(each) => JSON.stringify('queue' in each ? [each.queue, each.id] : each.name)}
        empty={names.none}
        columns={[
          {
            title: names.schedule,
            kind: 'name',
            cell: (each) => ('queue' in each ? <span title={each.data_preview}>{each.id}</span> : each.name),
          },
          { title: names.target, cell: targetOf },
          { title: names.when, kind: 'wrap', cell: timingOf },
          { title: names.next, cell: stateOf },
          {
            title: names.recentRuns,
            kind: 'sentence',
            cell: (each) => ('queue' in each ? <AddedJobs {...each} /> : <RecentRuns {...each} />),
          },
          {
            title: shellText.value.actions,
            kind: 'actions',
            cell: (each) =>
              'queue' in each ? <Actions {...each} /> : <span class="quiet">{names.inCode}</span>,
          },
        ]}
      />
    </>
  )
}

function targetOf(schedule: Schedule) {
  if (!('queue' in schedule)) return text.value.function
  return (
    <>
      {text.value.jobIn} <a href={href(['queues', schedule.queue])}>{schedule.queue}</a>
      {schedule.name !== undefined && (
        <a
          class="job-name"
          href={href(['queues', schedule.queue], { name: schedule.name })}
          title={schedule.name}
        >
          {schedule.name}
        </a>
      )}
    </>
  )
}

function timingOf(schedule: Schedule) {
  if (!('queue' in schedule)) {
    const everyMs = /^every (\d+) ms$/.exec(schedule.when)?.[1]
    return everyMs === undefined ? <code>{schedule.when}</code> : text.value.every(interval(Number(everyMs)))
  }
  const { cron, time_zone, every_ms } = schedule
  if (every_ms !== undefined) return text.value.every(interval(every_ms))
  return (
    <>
      <code>{cron}</code> <span class="quiet">{time_zone}</span>
    </>
  )
}

function stateOf(schedule: Schedule) {
  if ('queue' in schedule && schedule.paused) return <Badge tone="warn">{text.value.paused}</Badge>
  if ('runs' in schedule && schedule.running_on !== undefined)
    return <Badge tone="busy">{text.value.runsOn(schedule.running_on)}</Badge>
  if ('runs' in schedule && schedule.retry_at_ms !== undefined)
    return (
      <>
        <Badge tone="warn">{text.value.retrying}</Badge> <Next ms={schedule.retry_at_ms} />
      </>
    )
  return <Next ms={schedule.next_at_ms} />
}

/**
 * The grace period before an overdue schedule is shown as late. The displayed list is a few seconds old, so the run may
 * already have started.
 */
const DUE_MS = 10_000

function Next({ ms }: { readonly ms: number | undefined }) {
  if (ms === undefined) return <span class="quiet">{text.value.never}</span>
  if (ms > now.value + 1_500) return <Time ms={ms} />
  return ms > now.value - DUE_MS ? (
    <span>{text.value.isDue}</span>
  ) : (
    <span class="problem">
      <Time ms={ms} />
    </span>
  )
}

/** An interval in the largest unit that divides it: `90 s`, `6 h`. */
function interval(ms: number): string {
  const { hours, minutes, seconds } = messages.value.units
  const units = [
    [86_400_000, shellText.value.days],
    [3_600_000, hours],
    [60_000, minutes],
    [1_000, seconds],
  ] as const
  const [unitMs, unit] = units.find(([each]) => ms % each === 0) ?? [1, ' ms']
  return `${formatCount(ms / unitMs)}${unit}`
}

const AddedJobs = ({ queue, fired, skipped, last_job_id }: ScheduleSummary) => (
  <>
    {last_job_id !== undefined && (
      <a href={href(['queues', queue, 'jobs', last_job_id])}>{text.value.lastJob}</a>
    )}{' '}
    <span class="quiet">
      {last_job_id !== undefined && '· '}
      {text.value.fired(formatCount(fired))}
      {skipped > 0 && `, ${text.value.skipped(formatCount(skipped))}`}
    </span>
  </>
)

function Actions({ queue, id, paused }: ScheduleSummary) {
  const action = paused ? 'resume' : 'pause'
  const { [action]: toggle, run } = text.value
  const post = (name: string) =>
    send<{ id: string }>('POST', apiPath`/v1/queues/${queue}/schedules/${id}/${name}`)
  return (
    <>
      <ChangeButton label={toggle.label(id)} run={() => post(action).then(() => toggle.done(id))}>
        {toggle.verb}
      </ChangeButton>
      <ChangeButton
        label={run.label(id)}
        confirm={{ verb: run.verb, title: run.title(id), detail: run.detail(queue) }}
        run={async () => run.done((await post('run')).id)}
      >
        {run.verb}
      </ChangeButton>
    </>
  )
}

function RecentRuns({ runs, error }: DeclaredSchedule) {
  const [last] = runs
  const retried = error !== undefined && <ErrorReport message={error} details={undefined} />
  if (last === undefined) return <>{retried}</>
  return (
    <>
      <Outcomes runs={runs} /> <Time ms={last.began_at_ms} />{' '}
      <span class="quiet">· {duration(last.duration_ms)}</span>
      {retried ||
        (last.error !== undefined && <ErrorReport message={last.error} details={last.error_details} />)}
    </>
  )
}

const Outcomes = ({ runs }: Pick<DeclaredSchedule, 'runs'>) => (
  <span
    class="outcomes"
    role="img"
    aria-label={text.value.outcomes(runs.filter(({ error }) => error !== undefined).length, runs.length)}
  >
    {runs.map(({ began_at_ms, error }) => (
      <i
        key={began_at_ms}
        class={error === undefined ? 'good' : 'bad'}
        title={`${fullTime(began_at_ms)} ${error ?? ''}`}
      />
    ))}
  </span>
)
