import { useState } from 'preact/hooks'
import type { KeyPage } from '../../../../server/api/blocks/control-routes.ts'
import type { QueuePage } from '../../../../server/api/blocks/queue-routes.ts'
import type { RunSummary, SagaPage } from '../../../../server/api/blocks/saga-routes.ts'
import type { DeclaredSchedulePage } from '../../../../server/api/blocks/schedule-routes.ts'
import type { TopicPage } from '../../../../server/api/blocks/topic-routes.ts'
import { formatCount } from '../../common/scale.ts'
import { href } from '../../view/address.ts'
import { type Blocks, type Finding, findingsOf, hasUnreadFailures } from '../../view/findings.ts'
import { overviewMessages } from '../../view/messages/overview-messages.ts'
import { shortKey } from '../../view/short-key.ts'
import { hasUnknownLag, type Total, totalsOf } from '../../view/totals.ts'
import { AccessTable } from '../cluster/access-table.tsx'
import { Warnings } from '../cluster/warnings.tsx'
import { type KeyOwner, keysPath } from '../controls/control-buttons.tsx'
import { localized, messages, shellText, Text } from '../language.tsx'
import { useContents } from '../polling/use-contents.ts'
import { runHref, runsRequest, sagaText } from '../sagas/saga-state.tsx'
import { type Page, useApi } from '../shell/api.ts'
import { Empty, Loaded } from '../shell/loaded.tsx'
import { Badge, Count, PageHead, span, Time } from '../shell/parts.tsx'
import { condition, dashboardState, hasNodes, lostSince, now } from '../state.ts'
import { topicText } from '../topics/topic-text.ts'

const text = localized(overviewMessages)
const QUERY = { limit: '100' }
/** The overview's polling interval. Its requests count many rows, so it polls less often than the other pages. */
const INTERVAL_MS = 5_000
const SHOWN_AT_FIRST = 12

/** `#/overview`: totals, and a link to everything that has failed, is stuck or is falling behind. */
export function OverviewSection() {
  const queues = useApi<QueuePage>('/v1/queues', QUERY, INTERVAL_MS)
  const sagas = useApi<SagaPage>('/v1/sagas', QUERY, INTERVAL_MS)
  const topics = useApi<TopicPage>('/v1/topics', QUERY, INTERVAL_MS)
  const schedules = useApi<DeclaredSchedulePage>('/v1/declared-schedules', QUERY, INTERVAL_MS)
  const services = useServices()
  const lists = [queues, sagas, topics, schedules, services]
  const error = lists.find((list) => list.error !== undefined)?.error
  const isSettled = lists.every((list) => list.found !== undefined || list.error !== undefined)
  const blocks: Blocks = {
    queues: queues.found?.items ?? [],
    sagas: sagas.found?.items ?? [],
    topics: topics.found?.items ?? [],
    schedules: schedules.found?.items ?? [],
    services: services.found?.items ?? [],
  }
  const isWhole = lists.every(({ found }) => found !== undefined)
  const isPartial = lists.some(({ found }) => found?.next != null)
  const isLagUnknown = hasUnknownLag(blocks.topics)
  return (
    <>
      <PageHead title={shellText.value.sections.overview} badge={<Health />} />
      <Warnings />
      {/* A list that this user may not read does not hide the others. */}
      <Loaded of={{ found: isSettled && isWhole ? true : undefined, error }}>{() => null}</Loaded>
      {isSettled && lists.some(({ found }) => found !== undefined) && (
        <>
          <TotalTiles
            blocks={blocks}
            pages={{ queues: queues.found, sagas: sagas.found, topics: topics.found }}
          />
          <Attention blocks={blocks} isCertain={error === undefined && !isPartial && !isLagUnknown} />
          {isLagUnknown && (
            <p class="quiet">
              <Text of={topicText.value.someExternal} />
            </p>
          )}
          {blocks.sagas.some((saga) => saga.has_more_failed && saga.unexpected > 0) && (
            <p class="footnote">{sagaText.value.retainedFailures}</p>
          )}
          {isPartial && <p class="quiet">{text.value.isPartial}</p>}
        </>
      )}
      <AccessTable />
    </>
  )
}

/** The first page of services, in the form of the other lists. */
function useServices() {
  const { items, hasMore, error } = useContents('services', { intervalMs: INTERVAL_MS })
  return { found: items && { items, next: hasMore ? items.at(-1)!.name : null }, error }
}

/** The health of the cluster or the database, if the server observes it. */
function Health() {
  if (dashboardState.value === undefined) return null
  const { level, headline, meaning } = condition.value
  const isLost = lostSince.value !== undefined
  const badge = (
    <Badge tone={isLost ? 'neutral' : level === 'well' ? 'good' : level === 'stopped' ? 'bad' : 'warn'}>
      {isLost ? messages.value.headline.lost : headline}
    </Badge>
  )
  return hasNodes.value ? (
    <a href={href(['cluster'])}>{badge}</a>
  ) : (
    <>
      {badge}
      {!isLost && <small class="quiet">{meaning}</small>}
    </>
  )
}

type Counted = 'queues' | 'sagas' | 'topics'

interface TotalTilesProps {
  readonly blocks: Blocks
  /** A list that could not be read is undefined. */
  readonly pages: Readonly<Record<Counted, Page<unknown> | undefined>>
}

/** The totals, under the names that the timeline gives them. */
function TotalTiles({ blocks, pages }: TotalTilesProps) {
  const totals = totalsOf(blocks)
  const { lanes } = messages.value
  // A tile counts the lists of its `sections`, and links to the first.
  const tile = (title: string, total: Total, sections: readonly Counted[], isBad = false) => {
    if (sections.some((section) => pages[section] === undefined)) return null
    const hasMore = sections.some((section) => pages[section]?.next != null)
    return (
      <a class="card" href={href(sections.slice(0, 1))}>
        {title}
        <b>
          {total.count === 0 && total.isLowerBound ? (
            <span class="quiet">{topicText.value.unknown}</span>
          ) : (
            <Count of={total.count} isLowerBound={total.isLowerBound || hasMore} isBad={isBad} />
          )}
        </b>
      </a>
    )
  }
  const hasFailedJobs = blocks.queues.some(({ failed }) => failed > 0)
  return (
    <div class="totals">
      {tile(lanes.jobs.name, totals.jobs_waiting, ['queues'])}
      {tile(text.value.runningJobs, totals.jobs_running, ['queues'])}
      {tile(lanes.events.name, totals.events_behind, ['topics'])}
      {tile(
        lanes.deadLetters.name,
        totals.dead_letters,
        hasFailedJobs ? ['queues', 'topics'] : ['topics', 'queues'],
        true,
      )}
      {tile(lanes.sagas.name, totals.sagas_open, ['sagas'])}
      {tile(lanes.stuckSagas.name, totals.sagas_stuck, ['sagas'], true)}
    </div>
  )
}

/**
 * Lists what needs an operator's attention. `isCertain` is false if some data could not be read; the page then does not
 * claim that everything is healthy.
 */
function Attention({ blocks, isCertain }: { readonly blocks: Blocks; readonly isCertain: boolean }) {
  const [isWhole, setWhole] = useState(false)
  const findings = findingsOf(blocks, now.value)
  if (findings.length === 0) {
    if (!isCertain || hasUnreadFailures(blocks)) return null
    const isUnused = Object.values({ ...blocks, services: [] }).every((items) => items.length === 0)
    return isUnused ? <Empty text={text.value.nothingYet} /> : <p class="banner good">{text.value.allWell}</p>
  }
  return (
    <>
      <h2>{text.value.attention}</h2>
      <ul class="findings card">
        {findings.slice(0, isWhole ? undefined : SHOWN_AT_FIRST).map((finding) => (
          <FindingRow key={`${finding.what} ${finding.name}`} {...finding} />
        ))}
      </ul>
      {!isWhole && findings.length > SHOWN_AT_FIRST && (
        <button type="button" onClick={() => setWhole(true)}>
          {text.value.more(findings.length - SHOWN_AT_FIRST)}
        </button>
      )}
    </>
  )
}

const FindingRow = ({ what, section, name, href, count, isLowerBound, waitMs }: Finding) => (
  <li>
    <a href={href} class={waitMs === undefined ? 'bad' : 'warn'}>
      <small>{text.value.kinds[section]}</small> <b>{name}</b>{' '}
      <span>
        {text.value.findings[what](`${formatCount(count)}${isLowerBound ? '+' : ''}`)}{' '}
        {waitMs !== undefined && <small>{text.value.oldest(span(waitMs))}</small>}
      </span>
    </a>
    {what === 'stuckRuns' && <LatestRuns saga={name} state="stuck" count={count} />}
    {what === 'failedRuns' && <LatestRuns saga={name} state="failed" count={count} />}
    {what === 'backlog' && <PausedKeys section="queues" name={name} />}
    {what === 'dueRuns' && <PausedKeys section="sagas" name={name} />}
  </li>
)

/** The first paused keys that explain a backlog. A viewer may not read them, and sees only the backlog. */
function PausedKeys(owner: KeyOwner) {
  const { found } = useApi<KeyPage>(keysPath(owner), { limit: '3' }, INTERVAL_MS)
  const describe = text.value.findings[owner.section === 'queues' ? 'paused' : 'pausedRuns']
  return found?.items
    .filter(({ paused, backlog }) => paused && backlog > 0)
    .map(({ key, backlog }) => (
      <a key={key} class="run" href={href([owner.section, owner.name], { key })}>
        <b>{shortKey(key, 32)}</b> <span>{describe(formatCount(backlog))}</span>
      </a>
    ))
}

interface LatestRunsProps {
  readonly saga: string
  readonly state: string
  /** The count that the finding shows. The runs are read later, when there may be more. */
  readonly count: number
}

/** The first runs of a finding, with their errors. A viewer may not read them, and sees only the count. */
function LatestRuns({ saga, state, count }: LatestRunsProps) {
  const [path, query] = runsRequest(saga, { state })
  const only: Record<string, string> = state === 'failed' ? { unexpected: 'true' } : {}
  const { found } = useApi<Page<RunSummary>>(path, { ...query, ...only, limit: '3' }, INTERVAL_MS)
  return found?.items.slice(0, count).map((run) => (
    <a key={run.id} class="run" href={runHref(run)}>
      <b>{run.id}</b>{' '}
      <span>
        <span class="clamp">{run.error}</span> <Time ms={run.ended_at_ms} />
      </span>
    </a>
  ))
}
