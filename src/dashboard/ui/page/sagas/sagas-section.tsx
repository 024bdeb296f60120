import { applicationSagasFirst, isInternalSaga } from '../../../../foundation/internal-sagas.ts'
import type { SagaDetails } from '../../../../server/api/blocks/control-routes.ts'
import type { RunSummary, SagaCounts } from '../../../../server/api/blocks/saga-routes.ts'
import { href } from '../../view/address.ts'
import { SagaPauseButton } from '../controls/control-buttons.tsx'
import { KeyControls } from '../controls/key-controls.tsx'
import { shellText } from '../language.tsx'
import { queueText } from '../queues/job-state.tsx'
import { apiPath, useApi } from '../shell/api.ts'
import { KeyFilter, Search } from '../shell/list-filters.tsx'
import { address, hrefWith } from '../shell/location.ts'
import { Badge, Count, LinkTabs, NotFound, PageHead, type SectionProps, span, Time } from '../shell/parts.tsx'
import { type Column, PagedTable, usePage } from '../shell/table.tsx'
import { RetryAllButton } from './run-actions.tsx'
import { RunPage } from './run-page.tsx'
import { RunBadge, runHref, runsRequest, sagaText } from './saga-state.tsx'

/** Routes the URLs of the Sagas section: `#/sagas`, `#/sagas/NAME?state=&key=` and `#/sagas/NAME/runs/ID`. */
export function SagasSection({ path: [saga, kind, id] }: SectionProps) {
  if (saga === undefined) return <SagaList />
  if (kind === undefined) return <RunList saga={saga} />
  return kind === 'runs' && id !== undefined ? (
    <RunPage key={`${saga}/${id}`} saga={saga} id={id} />
  ) : (
    <NotFound />
  )
}

function SagaList() {
  const text = sagaText.value
  const page = usePage<SagaCounts>('/v1/sagas')
  const sagas = applicationSagasFirst(page.found?.items ?? [])
  const count = (state: 'running' | 'waiting' | 'stuck') => ({
    title: text.states[state],
    kind: 'number' as const,
    cell: (saga: SagaCounts) => (
      <Count of={saga[state]} isBad={state === 'stuck'} href={href(['sagas', saga.name], { state })} />
    ),
  })
  return (
    <>
      <PageHead title={shellText.value.sections.sagas} />
      <PagedTable
        of={{ ...page, found: page.found && { ...page.found, items: sagas } }}
        keyOf={({ name }) => name}
        empty={text.none}
        columns={[
          {
            title: text.saga,
            kind: 'name',
            cell: ({ name, paused }) => (
              <>
                <a href={href(['sagas', name])}>{name}</a>{' '}
                {isInternalSaga(name) && <Badge tone="neutral">{text.internal}</Badge>}{' '}
                {paused && <Badge tone="warn">{queueText.value.paused}</Badge>}
              </>
            ),
          },
          {
            title: text.due,
            kind: 'number',
            cell: (saga) => <Count of={saga.due} />,
          },
          count('running'),
          count('waiting'),
          count('stuck'),
          {
            title: text.recentlyFailed,
            kind: 'number',
            cell: ({ name, failed, has_more_failed, unexpected }) => (
              <Count
                of={failed}
                isLowerBound={has_more_failed}
                isBad={unexpected > 0}
                href={href(['sagas', name], { state: 'failed' })}
              />
            ),
          },
          {
            title: text.oldestWait,
            kind: 'number',
            cell: (saga) => saga.oldest_wait_ms > 0 && span(saga.oldest_wait_ms),
          },
          { title: shellText.value.actions, kind: 'actions', cell: (saga) => <SagaPauseButton {...saga} /> },
        ]}
      />
      {sagas.length > 0 && <p class="footnote">{text.retainedFailures}</p>}
    </>
  )
}

const STATES = ['running', 'waiting', 'stuck', 'failed', 'undoing', 'undone', 'stopped', 'done'] as const

function RunList({ saga }: { readonly saga: string }) {
  const text = sagaText.value
  const { state, key } = address.value.query
  const polled = usePage<RunSummary>(...runsRequest(saga, { state, key }))
  const { found: details } = useApi<SagaDetails>(apiPath`/v1/sagas/${saga}`)
  const runs = polled.found?.items ?? []
  const isFailures = state === 'failed'
  const titles = { ...text.states, failed: text.recentlyFailed }
  const columns: readonly (Column<RunSummary> | false)[] = [
    { title: text.run, kind: 'name', cell: (run) => <a href={runHref(run)}>{run.id}</a> },
    { title: text.state, cell: (run) => <RunBadge run={run} /> },
    runs.some((run) => run.key !== undefined) && {
      title: text.key,
      cell: ({ key }) =>
        key && (
          <a class="job-key" href={href(['sagas', saga], { key })}>
            {key}
          </a>
        ),
    },
    isFailures
      ? { title: text.ended, cell: (run) => <Time ms={run.ended_at_ms} /> }
      : { title: text.started, cell: (run) => <Time ms={run.started_at_ms} /> },
    runs.some((run) => run.waits_for.length > 0) && {
      title: text.waitsFor,
      kind: 'text',
      cell: (run) => run.waits_for.slice(0, 3).join(', ') || undefined,
    },
    {
      title: text.error,
      kind: 'text',
      cell: ({ error, is_cancelled, state }) =>
        error && (
          <span class={`${is_cancelled || state === 'stopped' ? 'quiet' : 'problem'} clamp`}>{error}</span>
        ),
    },
  ]
  return (
    <>
      <PageHead
        title={saga}
        crumbs={[[shellText.value.sections.sagas, href(['sagas'])]]}
        badge={details?.paused && <Badge tone="warn">{queueText.value.paused}</Badge>}
      >
        {(state === 'stuck' || state === 'undone') && runs.length > 0 && (
          <RetryAllButton saga={saga} filter={{ state, key }} />
        )}
        {details && <SagaPauseButton {...details} />}
      </PageHead>
      <KeyControls section="sagas" name={saga} />
      <div class="list-filters">
        <h2>{text.runs}</h2>
        <KeyFilter
          purgePath={apiPath`/v1/sagas/${saga}/purge`}
          purged="runs"
          query={isFailures ? { state: 'undone' } : {}}
        />
        <Search label={text.findRun} verb={text.open} hrefOf={(id) => runHref({ saga, id })} />
      </div>
      <LinkTabs
        label={text.byState}
        tabs={[undefined, ...STATES.filter((each) => each !== 'failed' || key === undefined)].map((each) => ({
          text: each === undefined ? shellText.value.all : titles[each],
          href: hrefWith({ state: each }),
          isCurrent: each === state,
        }))}
      />
      <PagedTable
        of={polled}
        keyOf={({ id }) => id}
        empty={text.noRuns}
        columns={columns.filter((column) => column !== false)}
      />
      {isFailures && <p class="footnote">{text.failuresNote}</p>}
    </>
  )
}
