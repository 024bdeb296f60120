import type { ContentsKind, ContentsPage } from '../contents/contents-json.ts'

/** What a node was for the cluster, from one moment on. */
export interface StateChange {
  readonly at_ms: number
  readonly state: 'leader' | 'candidate' | 'follower'
  readonly term: number
  readonly leader_id: number | null
  /** Whom it voted for in this term. */
  readonly voted_for: number | null
  /** Members that it has no connection to, or is cut off from. */
  readonly unreachable: readonly number[]
}

/** What a node did in one second. */
export interface SecondStatistics {
  /** When the second was over. */
  readonly at_ms: number
  /** Reads and writes that clients asked this node for, and that were answered. */
  readonly requests: number
  /** Those among them that were answered with an error. */
  readonly failed: number
  /** Of their time from the question to the answer; 0 without requests. */
  readonly p50_ms: number
  readonly p99_ms: number
  readonly commit_index: number
  readonly applied_index: number
}

/** What queues, topics and locks held, told by the leader every few seconds. */
export interface BlockStatistics {
  readonly at_ms: number
  readonly jobs_waiting: number
  /** Of queues and of groups of readers. */
  readonly dead_letters: number
  /** That groups of readers have not done. */
  readonly events_behind: number
  readonly locks_held: number
  readonly locks_waited_for: number
  /** Sagas that have not ended, and those of them that wait for a person. */
  readonly sagas_open: number
  readonly sagas_stuck: number
  /** That are listed as serving. */
  readonly service_processes: number
  /** Callers that send nothing to a process of a service for a while. */
  readonly open_breakers: number
}

/** The lists that the timeline keeps. Users and the audit need another role, so they must not be among them. */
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

/** Dead letters by queue or group, or steps by saga. */
export interface NamedLists {
  readonly named: readonly (readonly [name: string, page: ContentsPage<'letters' | 'steps'>])[]
}

export interface ListReading {
  readonly at_ms: number
  /** The lists that differ from the reading before, as deflated JSON in base64; null for a list that could not be kept. */
  readonly changed: Partial<Record<KeptKind, string | null>>
}

/** A list, with the time at which the leader read it. */
export type PastList<Kind extends ContentsKind> = ContentsPage<Kind> & { readonly at_ms: number }

/** The answer of `GET /v1/timeline`. */
export interface TimelineJson {
  readonly node_id: number
  /** By the clock of this node, as all times here. */
  readonly now_ms: number
  readonly states: readonly StateChange[]
  readonly seconds: readonly SecondStatistics[]
  readonly blocks: readonly BlockStatistics[]
  /** Nodes of older versions send none. */
  readonly lists?: readonly ListReading[] | undefined
}
