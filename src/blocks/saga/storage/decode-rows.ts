import type { CallOptions, KeyValueStore } from '../../../ports/key-value/key-value-store.ts'
import {
  isObject,
  logRange,
  type Phase,
  type Row,
  type RunRecord,
  readRecord,
  type StepRecord,
  stepOf,
} from './saga-rows.ts'
import type { Turn } from './taken-messages.ts'

/** In the order in which a run usually moves through them. */
export const PHASES: readonly Phase[] = ['running', 'undoing', 'stuck', 'done', 'undone']

// The runs and steps of earlier releases lack some fields. Each read fills them in, so that the rest of the block sees
// one shape. An upgraded field is stored only if its row changes anyway.

export const readRun = (stored: Row, what: string): RunRecord =>
  upgradeRun(
    readRecord<RunRecord>(
      stored,
      what,
      ({ phase, version, dueAt, startedAt }) =>
        PHASES.includes(phase) && [version, dueAt, startedAt].every(Number.isFinite),
    ),
  )

type StoredRun = Omit<RunRecord, 'runId'> & { readonly runId?: string; readonly indexedPhase?: string }

/** It must not set `scopesUndo` or `isIdReused`, which change idempotency keys. */
export function upgradeRun({ indexedPhase: _, ...run }: StoredRun): RunRecord {
  const { runId, startedAt, parent, owner = parent, keyTargets = ['unknown'], error } = run
  return {
    ...run,
    // The start time is what the keys and the children of such a run already contain.
    runId: runId ?? `${startedAt}`,
    ...(owner && { owner }),
    ...(runId === undefined && { keyTargets, hasUnprefixedJobs: true }),
    // Such a child forgot its parent once it had reported its end.
    ...(runId === undefined && owner === undefined && { isOwnerUnknown: true }),
    ...(error !== undefined && { isCancelled: run.isCancelled ?? looksCancelled(run, error) }),
  }
}

/** A cancellation has no error details. Neither have the failures of 0.2.0, so a run without `scopesUndo` needs a known reason. */
const looksCancelled = ({ errorDetails, scopesUndo }: StoredRun, error: string): boolean =>
  errorDetails === undefined && (scopesUndo ?? /^(it was cancelled|its parent saga)/.test(error))

/** The journal of a stuck or repaired run may have this row, which is not a step. It is deleted with the run. */
const REPAIR_MARKER = '(held or repaired run: retry it when all workers have Dure 0.4)'

/** Whether the journal row with this name is a step. The input has the empty name. */
export const isStep = (name: string): boolean => name !== '' && name !== REPAIR_MARKER

/** `run` names the run in an error, as `saga/id`. */
export const readStep = (stored: Row, name: string, run?: string): StepRecord =>
  upgradeStep(
    readRecord<StepRecord>(
      stored,
      `the step ${name}${run === undefined ? '' : ` of ${run}`}`,
      ({ order, beganAt, end = {} }) => [order, beganAt].every(Number.isFinite) && isObject(end),
    ),
    name,
  )

/**
 * Other fields may be missing too, but a row does not show whether its writer knew them. So they stay absent:
 *
 * | Field             | Absent means                                                                  |
 * | ----------------- | ----------------------------------------------------------------------------- |
 * | `keyUses`         | unknown, as after a retry                                                     |
 * | `kind`            | not a sleep, unless `steps.sleep` finds the record under its own name         |
 * | `isConcurrent`    | that all earlier sleeps had returned, which is how those journals always ran  |
 * | `hasConfirmation` | that a restart may run the step again                                         |
 */
function upgradeStep(record: StepRecord, name: string): StepRecord {
  const { jobs } = record
  if (jobs && jobs.hasUndo === undefined) return upgraded(record, { jobs: { ...jobs, hasUndo: 'unknown' } })
  const envelope = record.envelope === undefined ? missingEnvelope(record, name) : undefined
  return envelope === undefined ? record : upgraded(record, { envelope })
}

const upgraded = (record: StepRecord, fields: Partial<StepRecord>): StepRecord =>
  ({ ...record, ...fields }) as StepRecord

/**
 * The `retrying` of a step. Up to 0.8.0, a stuck run retried its failed steps by itself, and kept their time in its own row.
 * That time goes on, so that the retries still end before the step's idempotency keys expire.
 */
export function upgradeRetrying({ holds, retriedAt }: RunRecord, record: StepRecord): StepRecord['retrying'] {
  const { retrying, order, beganAt, isSnoozed } = record
  if (retrying || isSnoozed || !holds || order < holds.at || beganAt > holds.sinceMs) return retrying
  return { sinceMs: Math.max(beganAt, retriedAt ?? 0), retriedAt, crashes: 0 }
}

/** Before 0.7.0, `steps.receive` recorded the name of its message only in a race. */
function missingEnvelope(record: StepRecord, name: string): StepRecord['envelope'] {
  const { end, occurredAt, untilMs, child, jobs, received } = record
  // Only the steps that wait for a message have both times.
  if (
    end === undefined ||
    'failed' in end ||
    child ||
    jobs ||
    occurredAt === undefined ||
    untilMs === undefined
  )
    return undefined
  if (received) return { name: received.name, replyTo: received.replyTo }
  const hasTimedOut = end.result === undefined && occurredAt === untilMs
  return hasTimedOut || isTurn(name, end.result) ? undefined : { name, isNameAssumed: true }
}

function isTurn(step: string, result: unknown): boolean {
  const { name, value: _value, replyTo: _replyTo, ...others } = (result ?? {}) as Partial<Turn>
  return / \d+$/.test(step) && typeof name === 'string' && Object.keys(others).length === 0
}

/** Reads a journal without its malformed steps, which `run.state()` shows. They must not keep the others' children running. */
export async function readIntactSteps(
  store: KeyValueStore,
  saga: string,
  id: string,
  call: CallOptions,
): Promise<Map<string, StepRecord>> {
  const steps = new Map<string, StepRecord>()
  for await (const row of store.range(logRange(saga, id), call)) {
    const name = stepOf(row.key)
    try {
      if (isStep(name)) steps.set(name, readStep(row, name))
    } catch {
      // The other steps are still returned.
    }
  }
  return steps
}
