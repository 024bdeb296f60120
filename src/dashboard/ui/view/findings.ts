import { isInternalSaga } from '../../../foundation/internal-sagas.ts'
import type { QueueSummary } from '../../../server/api/blocks/queue-routes.ts'
import type { SagaCounts } from '../../../server/api/blocks/saga-routes.ts'
import type { DeclaredSchedule } from '../../../server/api/blocks/schedule-routes.ts'
import type { TopicSummary } from '../../../server/api/blocks/topic-routes.ts'
import type { Contents } from '../../../server/api/console/lists.ts'
import { href } from './address.ts'

/** Work that has been ready to run for this long is reported as a backlog on the overview page. */
const LATE_MS = 60_000

/** Something on the overview that needs an operator's attention. */
export interface Finding {
  readonly what:
    | 'serviceDown'
    | 'deadLetters'
    | 'retryingJobs'
    | 'failingEvents'
    | 'stuckRuns'
    | 'failedRuns'
    | 'failedSchedule'
    | 'retryingSchedule'
    | 'paused'
    | 'pausedRuns'
    | 'backlog'
    | 'dueRuns'
    | 'noMembers'
    | 'lag'
  readonly section: 'queues' | 'sagas' | 'topics' | 'schedules' | 'services'
  readonly name: string
  readonly href: string
  readonly count: number
  /** Whether the true count may be higher. */
  readonly isLowerBound?: boolean
  /** How long the oldest item has waited. Undefined for a failure. */
  readonly waitMs?: number
}

export interface Blocks {
  readonly queues: readonly QueueSummary[]
  readonly sagas: readonly SagaCounts[]
  readonly topics: readonly TopicSummary[]
  readonly schedules: readonly DeclaredSchedule[]
  readonly services: readonly Contents['services'][]
}

/**
 * Lists the problems to show on the overview page: services that are down, then failures, largest on top, then backlogs,
 * oldest on top.
 */
export function findingsOf({ queues, sagas, topics, schedules, services }: Blocks, nowMs: number): Finding[] {
  const all = [
    ...queues.flatMap(ofQueue),
    ...sagas.flatMap(ofSaga),
    ...topics.flatMap((topic) => ofTopic(topic, nowMs)),
    ...schedules.map(ofSchedule),
  ].filter(
    ({ what, count, waitMs = LATE_MS }) =>
      count > 0 && (waitMs >= LATE_MS || what === 'paused' || what === 'pausedRuns'),
  )
  return [
    ...services.filter(({ down }) => down !== undefined).map(ofDownService),
    ...all
      .filter(({ waitMs }) => waitMs === undefined)
      .sort((left, right) => rank(left) - rank(right) || right.count - left.count),
    ...all.filter(({ waitMs }) => waitMs !== undefined).sort((left, right) => right.waitMs! - left.waitMs!),
  ]
}

/** A failure of Dure's own saga is usually part of a failure of the application, which says more. */
const rank = ({ section, name }: Finding): number => Number(section === 'sagas' && isInternalSaga(name))

function ofQueue({ name, failed, retrying, waiting, paused, oldest_wait_ms }: QueueSummary): Finding[] {
  const common = { section: 'queues', name } as const
  const inState = (state: string): string => href(['queues', name], { state })
  return [
    { ...common, what: 'deadLetters', count: failed, href: inState('failed') },
    { ...common, what: 'retryingJobs', count: retrying, href: inState('delayed') },
    {
      ...common,
      what: paused ? 'paused' : 'backlog',
      count: waiting,
      href: inState('waiting'),
      waitMs: oldest_wait_ms,
    },
  ]
}

/** Whether a saga has more failures than were classified, so that no findings does not mean that all is well. */
export const hasUnreadFailures = ({ sagas }: Pick<Blocks, 'sagas'>): boolean =>
  sagas.some(({ has_more_unexpected }) => has_more_unexpected)

function ofSaga(saga: SagaCounts): Finding[] {
  const { name, stuck, unexpected, due, paused, oldest_wait_ms } = saga
  const inState = (state: string): string => href(['sagas', name], { state })
  const common = { section: 'sagas', name } as const
  return [
    { ...common, what: 'stuckRuns', count: stuck, href: inState('stuck') },
    {
      ...common,
      what: 'failedRuns',
      // A run that was compensated for a business error has ended as the application intends.
      count: unexpected,
      isLowerBound: saga.has_more_failed || saga.has_more_unexpected,
      href: inState('failed'),
    },
    {
      ...common,
      what: paused ? 'pausedRuns' : 'dueRuns',
      count: due,
      href: href(['sagas', name]),
      waitMs: oldest_wait_ms,
    },
  ]
}

const ofTopic = (topic: TopicSummary, nowMs: number): Finding[] =>
  topic.groups.flatMap(({ name, members, lag, oldest_at_ms = nowMs, dead_letters, failing }) => {
    const common = {
      section: 'topics',
      name: `${topic.name} / ${name}`,
      href: href(['topics', topic.name, 'groups', name]),
    } as const
    return [
      { ...common, what: 'deadLetters', count: dead_letters },
      { ...common, what: 'failingEvents', count: failing },
      {
        ...common,
        what: members === 0 ? 'noMembers' : 'lag',
        count: topic.is_external ? 0 : lag,
        waitMs: nowMs - oldest_at_ms,
      },
    ]
  })

const ofDownService = ({ name }: Contents['services']): Finding => ({
  what: 'serviceDown',
  section: 'services',
  name,
  href: href(['services']),
  count: 1,
})

const ofSchedule = ({ name, error, runs: [last] }: DeclaredSchedule): Finding => ({
  what: error === undefined ? 'failedSchedule' : 'retryingSchedule',
  section: 'schedules',
  name,
  href: href(['schedules']),
  count: (error ?? last?.error) === undefined ? 0 : 1,
})
