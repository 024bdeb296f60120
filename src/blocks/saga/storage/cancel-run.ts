import { text, utf8 } from '../../../foundation/bytes.ts'
import type { CallOptions, Operation, StoredRow } from '../../../ports/key-value/key-value-store.ts'
import type { BlockContext } from '../../core/block-context.ts'
import { jobHandleOf } from '../../queue/inspect.ts'
import { readIntactSteps } from './decode-rows.ts'
import { cancelJobsByPrefix, jobIdPrefix } from './fan-out.ts'
import { type Inbox, idOfInbox } from './inbox.ts'
import type { Run } from './remaining-effects.ts'
import { isRepeated, type Progress, type RunRecord, rowKey } from './saga-rows.ts'
import { mayHaveOpenWork } from './step-transitions.ts'
import { requestedStop, stopKey } from './stop-request.ts'
import { scanChildren } from './tombstone.ts'
import {
  beingRemoved,
  type Commit,
  type RunCall,
  type Snapshot,
  type Update,
  updateSaga,
} from './update-saga.ts'

interface CancelCall extends RunCall {
  readonly cancelledAt?: number | undefined
  /** Ends the run's work, but leaves its compensation to a later cancellation, which its parent makes in turn. */
  readonly isHalt?: boolean
}

/** A run that is cancelled or compensated, with the steps whose children or jobs have to be halted. */
interface Halt extends Run, Progress {
  readonly cancelledAt: number | undefined
}

/** The row that asks the workers to halt a run's open children and jobs. It is in the range of the requests to stop. */
export const haltRequestKey = (saga: string, id: string): Uint8Array => rowKey(saga, 'interrupt', id, 'halt')

export const isHaltRequest = (key: Uint8Array): boolean => text(key).split('\0')[4] === 'halt'

/** Returns the request, if any of these steps needs it. It must be committed with the decision to compensate them. */
export const requestHalt = (saga: string, id: string, steps: Progress['steps']): Operation[] =>
  openSteps(steps).size === 0 ? [] : [{ kind: 'put', key: haltRequestKey(saga, id), value: utf8('{}') }]

const openSteps = (steps: Progress['steps']): Progress['steps'] =>
  new Map([...steps].filter(([, record]) => record.undo === 'asked' && mayHaveOpenWork(record)))

/** Cancels a running or completed saga. Returns false if it does not exist, is being stopped, or its compensation has already started. */
export async function cancelSaga(
  context: BlockContext,
  saga: string,
  id: string,
  reason: string,
  { cancelledAt = context.runtime.clock.wallMs(), isHalt = false, ...call }: CancelCall = {},
  commit?: Commit,
): Promise<boolean> {
  const { store, runtime } = context
  const options = { signal: call.signal, timeoutMs: call.timeoutMs }

  /** Returns true if the run is cancelled already, and false if it cannot be. */
  const updateOf = ({ run, inbox, isClaimed }: Snapshot): Update | boolean => {
    const { phase, stuck, endedAt, ...rest } = run
    const isCancelled = inbox.cancel !== undefined || (stuck?.phase ?? phase) === 'undoing'
    if (isHalt && (isCancelled || endedAt !== undefined)) return false
    const next: Inbox = { ...inbox, isHalted: isHalt || undefined }
    if (inbox.isHalted && endedAt === undefined) return { inbox: next, ...(!isClaimed && !stuck && { run }) }
    const undoing: RunRecord = {
      ...rest,
      phase: 'undoing',
      stoppedAt: endedAt ?? cancelledAt,
      error: reason,
      isCancelled: true,
      scopesUndo: true,
      replayFailures: undefined,
    }
    switch (phase) {
      case 'running':
        if (inbox.cancel === reason && (isClaimed || run.dueAt <= Math.ceil(runtime.clock.wallMs())))
          return true
        return { inbox: { cancelledAt, ...next, cancel: reason }, ...(!isClaimed && { run }) }
      case 'stuck':
        return stuck?.phase === 'running' && { run: undoing, ...(isHalt && { inbox: next }) }
      case 'done':
        if (isClaimed) throw beingRemoved(saga, id)
        return { run: undoing, more: [{ kind: 'delete', key: rowKey(saga, 'end', id) }] }
      case 'undoing':
      case 'undone':
        return false
    }
  }

  const decide = async (snapshot: Snapshot): Promise<readonly [Update | undefined, Halt | boolean]> => {
    const { run, inbox } = snapshot
    if (run.endedAt === undefined) {
      const request = await store.get(stopKey(saga, id), options)
      if ((inbox.stop ?? requestedStop(request, `${saga}/${id}`, run)) !== undefined)
        return [undefined, false]
    }
    const update = updateOf(snapshot)
    if (typeof update === 'boolean') return [undefined, update]
    if (inbox.isHalted || run.hasStaleSteps) return [update, true]
    const steps = openSteps(await readIntactSteps(store, saga, id, options))
    const more = [...(update.more ?? []), ...requestHalt(saga, id, steps)]
    return [
      { ...update, more },
      { saga, id, run, steps, cancelledAt: run.endedAt ?? cancelledAt },
    ]
  }

  const found = (await updateSaga(context, saga, id, call, decide, commit)) ?? false
  if (typeof found === 'boolean') return found
  // The cancellation and its request are stored. If the caller fails here, or lacks a role, a worker does the rest.
  if (commit === undefined) await Promise.allSettled([haltWork(context, found, options)])
  return true
}

/** Carries out a stored request, whether or not the run is paused or can be replayed. Returns false if it has to be repeated. */
export async function finishHalt(
  context: BlockContext,
  saga: string,
  { key, version }: StoredRow,
  call: CallOptions,
): Promise<boolean> {
  const id = idOfInbox(key)
  const read = () => updateSaga(context, saga, id, call, (snapshot) => [undefined, snapshot])
  const before = await read()
  const all = await readIntactSteps(context.store, saga, id, call)
  const { run, inbox } = (await read()) ?? {}
  if (run !== undefined && inbox !== undefined && run.endedAt === undefined && !run.hasStaleSteps) {
    // A restart or a repair may have replaced the steps meanwhile.
    if (
      (['runId', 'generation', 'round', 'hasStaleSteps'] as const).some((at) => before?.run[at] !== run[at])
    )
      return false
    const isWhole = inbox.cancel !== undefined || (run.stuck?.phase ?? run.phase) === 'undoing'
    const open = [...openSteps(all)].filter(
      ([, record]) => isWhole || isRepeated({ run, steps: all }, record),
    )
    const cancelledAt = run.stoppedAt ?? inbox.cancelledAt
    await haltWork(context, { saga, id, run, steps: new Map(open), cancelledAt }, call)
  }
  const removal = { comparisons: [{ key, version }], operations: [{ kind: 'delete', key } as const] }
  return (await context.store.commit(removal, call)).committed
}

async function haltWork(context: BlockContext, halt: Halt, call: CallOptions): Promise<void> {
  const { run, steps, cancelledAt } = halt
  const sagas = new Set(steps.values().flatMap(({ child }) => (child ? [child.saga] : [])))
  for await (const child of scanChildren(context.store, halt, sagas, call)) {
    const { owner, runId: identity, endedAt } = child.run
    const record = steps.get(owner!.step)
    const isOfStep = record && owner!.generation === run.generation && owner!.round === record.round
    if (!isOfStep || child.isTombstone || endedAt !== undefined) continue
    const options = { ...call, identity, cancelledAt, isHalt: true }
    await cancelSaga(context, child.saga, child.id, 'its parent saga is being compensated', options)
  }
  for (const { jobs } of steps.values()) {
    if (jobs === undefined) continue
    const { queue, token } = jobs
    const cancel = (id: string) =>
      jobHandleOf(context, queue, id).cancel('its saga is being compensated', call)
    await cancelJobsByPrefix(context.store, { queue, prefix: `${jobIdPrefix(token)}-` }, cancel, call)
  }
}
