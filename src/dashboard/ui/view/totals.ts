import type { BlockTotal } from '../../../server/timeline/timeline-json.ts'
import type { Blocks } from './findings.ts'

export interface Total {
  readonly count: number
  readonly isLowerBound: boolean
}

type SharedWithTimeline = Extract<
  BlockTotal,
  'dead_letters' | 'jobs_waiting' | 'events_behind' | 'sagas_open' | 'sagas_stuck'
>
export type Totals = Readonly<Record<SharedWithTimeline | 'jobs_running', Total>>

/** Whether a consumer group reads from Kafka, which the server is not connected to. */
export const hasUnknownLag = (topics: Blocks['topics']): boolean =>
  topics.some(({ is_external, groups }) => is_external && groups.length > 0)

/** The totals of the overview. Each counts the same things as the timeline's statistic of the same name. */
export function totalsOf({ queues, sagas, topics }: Omit<Blocks, 'schedules' | 'services'>): Totals {
  const groups = topics.flatMap((topic) => topic.groups)
  const storedGroups = topics.flatMap((topic) => (topic.is_external ? [] : topic.groups))
  const storedLag = sum(storedGroups, ({ lag }) => lag)
  return {
    dead_letters: sum([...queues, ...groups], (owner) =>
      'failed' in owner ? owner.failed : owner.dead_letters,
    ),
    jobs_waiting: sum(queues, ({ waiting }) => waiting),
    jobs_running: sum(queues, ({ running }) => running),
    events_behind: { ...storedLag, isLowerBound: hasUnknownLag(topics) },
    sagas_open: sum(sagas, ({ due, running, waiting, stuck }) => due + running + waiting + stuck),
    sagas_stuck: sum(sagas, ({ stuck }) => stuck),
  }
}

const sum = <Item>(items: readonly Item[], countOf: (item: Item) => number): Total => ({
  count: items.reduce((total, item) => total + countOf(item), 0),
  isLowerBound: false,
})
