import type { JobState } from '../../../src/blocks/queue/handle/job-state.ts'
import type { JobCounts } from '../../../src/blocks/queue/job-counts.ts'
import type { JobOptions } from '../../../src/blocks/queue/job-options.ts'
import type { Attempt, Reply, Work } from '../harness/handler.ts'
import type { Process, World } from '../harness/world.ts'
import type { ClaimTimes } from './claim-times.ts'
import type { JobBehaviour, Setup } from './generator.ts'

/** One add of a job, or one replay of its dead letter. */
export interface Job extends Work {
  readonly number: number
  readonly behaviour: JobBehaviour
  options: JobOptions
  readonly key: string | undefined
  /** The line of the trace at which it was added. */
  readonly added: number
  readonly addedMs: number
  dueMs: number
  /** `retry` makes a delayed job due earlier, and leaves this deadline as it is. */
  expiryMs: number
  /** Of two jobs, the one with the lower rank was enqueued first. Undefined if its order is not promised. */
  rank: number | undefined
  /** An add in a transaction returns nothing, so its id is known only once the job is seen. */
  id?: string
  reply?: Reply
  /** The job that had this one's idempotency key or unique key. */
  duplicateOf?: Job | undefined
  /** The later add that replaced this one: by debouncing, or because this one had failed. */
  mergedInto?: Job | undefined
  /** The failed job whose unique key and id this one has taken over. */
  replaces?: Job
  /** Whether it was listed, or its handler was called. */
  isSeen?: boolean
  /** The line of the trace at which `cancel` returned true. */
  cancelled?: number
  /** The line at which it was first listed as a dead letter. */
  deadLettered?: number
  /** When it became a dead letter, by the clock of its worker. */
  failedMs?: number
  /** The line at which its dead letter was discarded. */
  discarded?: number
  isReplayed?: boolean
  /** Whether `retry` was called to end its delay. */
  isHurried?: boolean
}

/** An add or a replay that had no effect because of its unique key. */
export interface Refusal {
  readonly job: Job
  /** The job that is said to have the key. */
  readonly owner: Job | undefined
  /** The jobs that were pending before the operation, and those that it has added. */
  readonly pending: readonly Job[]
}

/** The queue at a moment when nothing was about to happen. */
export interface Observation {
  readonly line: number
  readonly atMs: number
  readonly isPaused: boolean
  readonly workers: readonly Process[]
  readonly keyLimit: number
  /** The jobs that have not ended. */
  readonly open: ReadonlyMap<Job, JobState<number>>
  /** The open jobs that a worker has claimed. Only read if there is a quota. */
  readonly claimed: readonly Job[]
  readonly deadLetters: readonly Job[]
}

/** What the users of a queue did and saw. */
export interface History {
  readonly world: World
  readonly setup: Setup
  readonly jobs: Job[]
  /** The attempts of each call of the handler: one, or a batch. */
  readonly calls: Attempt[][]
  readonly observations: Observation[]
  /** Recorded only with a quota. */
  readonly claims: ClaimTimes
  readonly listings: {
    readonly atMs: number
    readonly counts: JobCounts
    readonly listed: readonly JobState<number>[]
  }[]
  /** The `runs` of each listed job, and how often its handler had `started` then. */
  readonly runCounts: {
    readonly job: Job
    readonly state: JobState['state']
    readonly runs: number
    readonly started: number
    readonly line: number
  }[]
  readonly refusals: Refusal[]
  /** The calls of `setConcurrency`. */
  readonly resizes: { readonly process: Process; readonly line: number; readonly concurrency: number }[]
  /** The line of the trace from which `perKey.concurrency` may be higher by one. */
  limitRaised: number
  deadLetters: readonly Job[]
  effects: ReadonlyMap<string, number>
}

export const costOf = ({ quota }: Setup, { number }: Job): number => quota?.cost?.(number) ?? 1
export const canNeverFit = (setup: Setup, job: Job): boolean =>
  costOf(setup, job) > (setup.quota?.limiter.count ?? Infinity)

/** The units of the attempts that started after `fromMs`, up to `toMs`. */
export const unitsBetween = (
  { setup, jobs }: Pick<History, 'setup' | 'jobs'>,
  fromMs: number,
  toMs: number,
): number =>
  jobs.reduce(
    (sum, job) =>
      sum +
      costOf(setup, job) * job.attempts.filter(({ startMs }) => fromMs < startMs && startMs <= toMs).length,
    0,
  )

/** The concurrency of a worker at a line of the trace. */
export const concurrencyAt = ({ setup, resizes }: History, process: Process, line: number): number =>
  resizes.findLast((each) => each.process === process && each.line <= line)?.concurrency ??
  setup.work.concurrency ??
  1

export function* pairs<Item>(items: readonly Item[]): Generator<[earlier: Item, later: Item]> {
  for (const [at, later] of items.entries()) for (const earlier of items.slice(0, at)) yield [earlier, later]
}

export const resultOf = ({ number }: Job): string => `result ${number}`
