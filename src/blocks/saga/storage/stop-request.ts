import { text, utf8 } from '../../../foundation/bytes.ts'
import type { Operation, Stored } from '../../../ports/key-value/key-value-store.ts'
import { NEVER, type RunRecord, readRecord, rowKey } from './saga-rows.ts'

// A stop takes several commits. Its request is a row that stays until a worker has finished it (`stop-run.ts`).

export interface StopRequest {
  /** The run to stop. Without it, whichever run has the id. */
  readonly identity: string | undefined
  readonly reason: string
}

/** The name of the part begins with `in`, so the workers' watch of the inboxes reports it. */
export const stopKey = (saga: string, id?: string): Uint8Array => rowKey(saga, 'interrupt', id)

export const isStopKey = (key: Uint8Array): boolean => text(key).split('\0')[2] === 'interrupt'

export const putStopRequest = (saga: string, id: string, request: StopRequest): Operation => ({
  kind: 'put',
  key: stopKey(saga, id),
  value: utf8(JSON.stringify(request)),
})

export const readStopRequest = (row: { readonly value: Uint8Array }, name: string): StopRequest =>
  readRecord<StopRequest>(row, `the request to stop ${name}`, ({ reason }) => typeof reason === 'string')

/** The reason of the stored request, if that is meant for this run. */
export function requestedStop(stored: Stored, name: string, run: RunRecord): string | undefined {
  if (!stored.exists) return undefined
  const { identity = run.runId, reason } = readStopRequest(stored, name)
  return identity === run.runId ? reason : undefined
}

/** Whether steps may have been compensated before the stop. */
const isCompensating = ({ phase, stuck, repair }: RunRecord): boolean =>
  (stuck?.phase ?? phase) === 'undoing' || repair?.fromOrder !== undefined

const describeStop = (run: RunRecord, reason: string): string =>
  isCompensating(run) ? `${reason} (its compensation had begun, so steps may have been compensated)` : reason

/** A stopped run is stored as cancelled and `undone`. Only `stoppedIn` shows that it was not compensated. */
export const stoppedState = (run: RunRecord, reason: string, nowMs: number): RunRecord => ({
  ...run,
  stuck: undefined,
  waitsFor: undefined,
  phase: 'undone',
  stoppedIn: run.generation ?? 0,
  endedAt: Math.ceil(nowMs),
  // The worker that finishes the stop knows the retention.
  dueAt: NEVER,
  error: describeStop(run, reason),
  isCancelled: true,
  errorDetails: undefined,
  listedAs: undefined,
  repair: undefined,
  holds: undefined,
  replayFailures: undefined,
  inMemory: undefined,
  isHeld: undefined,
})

/** The writes that go with `stoppedState`: the run's `end` row, and the request for the rest of the work. `run` is the state before the stop. */
export function stoppedRows(saga: string, id: string, run: RunRecord, reason: string): Operation[] {
  const how = isCompensating(run) ? 'during its compensation' : 'without compensation'
  const error = `the saga ${saga}/${id} was stopped ${how}: ${reason}`
  const end = { error, errorDetails: { name: 'DureError', code: 'stopped', message: error }, isStopped: true }
  return [
    { kind: 'put', key: rowKey(saga, 'end', id), value: utf8(JSON.stringify(end)) },
    putStopRequest(saga, id, { identity: run.runId, reason }),
  ]
}
