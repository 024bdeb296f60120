import { utf8 } from '../../../foundation/bytes.ts'

// The part of a saga run's row that queues read, before they replay the dead letter of one of its jobs.

export const sagaRunKey = (saga: string, id: string): Uint8Array => utf8(`+saga\0${saga}\0run\0${id}`)

/** The fields that show whether a run is compensated. `RunRecord` describes them. */
export interface RunStatus {
  readonly runId?: string | undefined
  readonly hasUnprefixedJobs?: true
  readonly phase: string
  readonly generation?: number | undefined
  readonly stoppedAt?: number | undefined
  readonly stoppedIn?: number | undefined
  readonly stuck?: { readonly phase: string } | undefined
  readonly repair?:
    | { readonly fromOrder?: number | undefined; readonly cleanup?: readonly string[] | undefined }
    | undefined
  readonly hasStaleSteps?: true | undefined
  readonly keptKeys?: object | undefined
}

/** The start of all tokens of a run's fan-outs, by which its jobs are found. Empty if an earlier release started the run. */
export const tokenPrefix = ({ runId, hasUnprefixedJobs }: RunStatus): string =>
  runId === undefined || hasUnprefixedJobs ? '' : runId.padStart(11, '0')

export const jobIdPrefix = (token: string): string => `saga-${token}`

/** Whether this run has added the job, and not an earlier run with its id. */
export const isJobOf = (run: RunStatus, job: string): boolean => job.startsWith(jobIdPrefix(tokenPrefix(run)))

export const isStopped = ({ stoppedIn, generation = 0 }: RunStatus): boolean => stoppedIn === generation

/** Whether the steps in the run's journal have been compensated, or some of them are being compensated. */
export function isCompensated(run: RunStatus): boolean {
  const { phase, stuck, repair, hasStaleSteps, keptKeys } = run
  // A restart leaves the compensated journal to the next worker. So does `continueAsNew`, which keeps no keys.
  if (hasStaleSteps) return keptKeys !== undefined
  // A run may have been stopped after its compensation had started.
  if (phase === 'undone') return !isStopped(run) || run.stoppedAt !== undefined
  return phase === 'undoing' || stuck?.phase === 'undoing' || repair?.fromOrder !== undefined
}
