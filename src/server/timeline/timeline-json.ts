import type { JsonOf } from '../transport/json-of.ts'
import type { blockStatistics, secondStatistics, stateChange } from './timeline-schemas.ts'

/** A node's Raft state, from `at_ms` until the next change. */
export type StateChange = JsonOf<typeof stateChange>

/** A node's statistics for the second that ends at `at_ms`. */
export type SecondStatistics = JsonOf<typeof secondStatistics>

/** Totals for queues, topics and locks, which the leader samples every few seconds. */
export type BlockStatistics = JsonOf<typeof blockStatistics>
export type BlockTotal = Exclude<keyof BlockStatistics, 'at_ms' | 'lower_bounds'>

/** The dashboard lists whose history the timeline keeps. */
export const keptKinds = [
  'locks',
  'elections',
  'queues',
  'topics',
  'schedules',
  'sagas',
  'services',
  'databases',
  'placements',
  'letters',
  'steps',
] as const
export type KeptKind = (typeof keptKinds)[number]

export interface ListPage<Item = { readonly name: string }> {
  readonly items: readonly Item[]
  /** Whether more items follow the last one. */
  readonly hasMore: boolean
}

/** Lists that are grouped by name: the dead letters of each queue or consumer group, or the steps of each saga. */
export interface NamedLists {
  readonly named: readonly (readonly [name: string, page: ListPage])[]
}

export interface ListReading {
  readonly at_ms: number
  /**
   * The lists that have changed since the previous snapshot, as deflated JSON in base64. Null for a list that was too
   * large or could not be read.
   */
  readonly changed: Partial<Record<KeptKind, string | null>>
}

/** A list, with the time at which the leader read it. */
export type PastList<Item = { readonly name: string }> = ListPage<Item> & { readonly at_ms: number }

/** The response of `GET /v1/timeline`. */
export interface TimelineJson {
  readonly node_id: number
  /** The current time by this node's clock, which all times in the response use. */
  readonly now_ms: number
  readonly states: readonly StateChange[]
  readonly seconds: readonly SecondStatistics[]
  readonly blocks: readonly BlockStatistics[]
  /** Snapshots of the dashboard lists, such as queues and locks. */
  readonly lists: readonly ListReading[]
}
