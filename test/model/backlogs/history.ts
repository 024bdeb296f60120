import type { JobState } from '../../../src/blocks/queue/handle/job-state.ts'
import type { World } from '../harness/world.ts'
import type { Setup, SPECIAL } from './generator.ts'

/** One version of a job's `run` row. What has not happened is at infinity. */
export interface Claim {
  readonly token: number
  readonly isAhead: boolean
  readonly session: string
  readonly atMs: number
  endMs: number
}

export interface Start {
  readonly job: BacklogJob
  readonly token: number
  readonly attempt: number
  readonly atMs: number
  /** Whether no worker had crashed yet, and all clocks agreed. */
  readonly isCalm: boolean
  /** The handlers of its process, itself included, and how many were allowed. */
  readonly runningCount: number
  readonly concurrency: number
}

export interface BacklogJob {
  readonly number: number
  readonly durationMs: number
  readonly sizeBytes: number
  readonly special?: keyof typeof SPECIAL | undefined
  /** Set for a job with a higher priority, once its add has returned. */
  urgentSinceMs?: number
  cancelledAtMs?: number
  /** Its state shortly after the cancellation. By the end of a scenario, its outcome may have expired. */
  cancelledState?: JobState | undefined
  readonly isKiller?: boolean
  /** Called in the first start. */
  readonly onStart?: ((worker: number) => unknown) | undefined
  id?: string
  readonly starts: Start[]
  state?: JobState | undefined
}

export interface History {
  readonly world: World
  readonly setup: Setup
  readonly jobs: BacklogJob[]
  readonly starts: Start[]
  /** By the id of the job. */
  readonly claims: Map<string, Claim[]>
  /** From the return of `pause` to the call of `resume`. */
  readonly pauses: { readonly fromMs: number; readonly toMs: number }[]
  /** How many jobs were reported as running, and how many slots all workers had. */
  readonly reports: { readonly running: number; readonly slots: number; readonly atMs: number }[]
}

export const claimsOf = ({ claims }: History, { id }: BacklogJob): Claim[] => claims.get(id!) ?? []

export const startOf = (job: BacklogJob, { token }: Claim): Start | undefined =>
  job.starts.find((start) => start.token === token)

export const isStartedAhead = (history: History, { job, token }: Start): boolean =>
  claimsOf(history, job).some((claim) => claim.isAhead && claim.token === token)

/** Whether a worker crashed, or was cut off from the store, in this period. */
export const hasFault = ({ world }: History, fromMs: number, toMs: number): boolean =>
  world.crashes.some(({ atMs }) => fromMs <= atMs && atMs <= toMs) ||
  world.outages.some((outage) => outage.fromMs <= toMs && fromMs <= outage.toMs)
