import { utf8 } from '../../../foundation/bytes.ts'
import type { CallOptions, StoredRow } from '../../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import type { BlockContext } from '../../core/block-context.ts'
import { hasCode } from '../../core/classify-error.ts'
import { errorText } from '../../core/error-text.ts'
import { logOf } from '../../core/monitor.ts'
import { jobHandleOf } from '../../queue/inspect.ts'
import { logUnreceived } from '../unreceived.ts'
import { finishHalt, isHaltRequest } from './cancel-run.ts'
import { readIntactSteps } from './decode-rows.ts'
import { cancelJobsByPrefix, jobIdPrefix, tokenPrefix } from './fan-out.ts'
import { type FoundRun, readRuns } from './find-runs.ts'
import { idOfInbox } from './inbox.ts'
import { isStopped, NEVER, type RunRecord } from './saga-rows.ts'
import { putStopRequest, readStopRequest, stopKey, stoppedRows, stoppedState } from './stop-request.ts'
import { queuesOf, scanChildren } from './tombstone.ts'
import { type RunCall, updateSaga } from './update-saga.ts'
import { withKeyTargets } from './used-id.ts'

type Run = Omit<FoundRun, 'version'>

interface Found {
  readonly run: RunRecord
  readonly hadEnded?: true
}

/** Implements `run.stop`. Returns false if the saga does not exist, or it and all its descendants have ended. */
export async function stopSaga(
  context: BlockContext,
  saga: string,
  id: string,
  reason: string,
  { identity, ...call }: RunCall,
): Promise<boolean> {
  const found = await endOrAsk(context, { saga, id, reason }, { ...call, identity })
  if (found === undefined) return false
  if (found.hadEnded) return stopBelowEnded(context, { saga, id, run: found.run }, reason, call)
  try {
    if (isStopped(found.run)) await stopDescendants(context, { saga, id, run: found.run }, call)
  } catch (error) {
    // The caller may have a role for this saga only. The request is stored, so a worker does the rest.
    if (!hasCode(error, 'forbidden')) throw error
  }
  return true
}

/** A run that has ended keeps its state, so a request is stored only if its workers have to do the work. */
async function stopBelowEnded(
  context: BlockContext,
  ended: Run,
  reason: string,
  call: CallOptions,
): Promise<boolean> {
  try {
    return await stopDescendants(context, ended, call)
  } catch (error) {
    if (!hasCode(error, 'forbidden') || ended.isTombstone) throw error
    const request = putStopRequest(ended.saga, ended.id, { identity: ended.run.runId, reason })
    await context.store.commit({ operations: [request] }, call)
    return false
  }
}

/** Ends the run, or asks the live worker that has claimed it to do so, because its handlers may be running. */
function endOrAsk(
  context: BlockContext,
  { saga, id, reason }: { readonly saga: string; readonly id: string; readonly reason: string },
  call: RunCall,
): Promise<Found | undefined> {
  const { store, runtime } = context
  const { signal, timeoutMs } = call
  return updateSaga<Found>(context, saga, id, call, async ({ run, inbox, session, isClaimed }) => {
    if (run.phase === 'done' || run.phase === 'undone') {
      // A worker of an earlier release has completed the run, and the request must not stop a later compensation.
      const isStale = inbox.stop !== undefined && !isStopped(run)
      return [isStale ? { inbox: { ...inbox, stop: undefined } } : undefined, { run, hadEnded: true }]
    }
    if (session !== undefined && (await store.get(utf8(session), { signal, timeoutMs })).exists) {
      const more = [putStopRequest(saga, id, { identity: run.runId, reason })]
      return [inbox.stop === undefined ? { inbox: { ...inbox, stop: reason }, more } : undefined, { run }]
    }
    // A lost attempt may have passed its key to any call.
    const last = withKeyTargets(run, new Set(isClaimed ? ['unknown'] : []))
    const stopped = stoppedState(last, inbox.stop ?? reason, runtime.clock.wallMs())
    const more = stoppedRows(saga, id, run, inbox.stop ?? reason)
    return [{ run: stopped, dueAt: stopped.dueAt, more }, { run: stopped }]
  })
}

/**
 * Stops the descendants and cancels the jobs of a run or a tombstone, in all its generations. Returns whether any had not
 * ended. The run must have ended, or it would take that for a failure.
 */
export async function stopDescendants(
  context: BlockContext,
  parent: Run,
  call: CallOptions,
): Promise<boolean> {
  const { store } = context
  const { saga, id, run } = parent
  const token = tokenPrefix(run)
  // A run records its `childSagas` when a worker releases it, and the worker of a stopped run may have died.
  const steps =
    isStopped(run) || token === '' ? [...(await readIntactSteps(store, saga, id, call)).values()] : []
  const fanOuts =
    token === ''
      ? steps.flatMap(({ jobs }) => jobs ?? [])
      : (await queuesOf(store, saga, call)).map((queue) => ({ queue, token }))
  let hasStopped = false
  for (const { queue, token } of fanOuts) {
    const cancel = (job: string) => jobHandleOf(context, queue, job).cancel('its saga was stopped', call)
    if (await cancelJobsByPrefix(store, { queue, prefix: jobIdPrefix(token) }, cancel, call))
      hasStopped = true
  }
  const sagas = new Set([...(run.childSagas ?? []), ...steps.flatMap(({ child }) => child?.saga ?? [])])
  const reason = 'its parent saga was stopped'
  for await (const child of scanChildren(store, parent, sagas, call)) {
    const stopping =
      child.isTombstone || child.run.endedAt !== undefined
        ? stopBelowEnded(context, child, reason, call)
        : stopSaga(context, child.saga, child.id, reason, { ...call, identity: child.run.runId })
    if (await stopping) hasStopped = true
  }
  return hasStopped
}

interface Definition {
  readonly name: string
  readonly keepMs: number
}

/** Carries out the stored requests to stop a run or to halt its work, and counts those that are finished and those that have to wait. */
export async function finishStops(
  context: BlockContext,
  definition: Definition,
  call: CallOptions,
): Promise<{ readonly finished: number; readonly left: number }> {
  const counts = { finished: 0, left: 0 }
  for await (const row of context.store.range(prefixRange(stopKey(definition.name)), call)) {
    try {
      const isFinished = isHaltRequest(row.key)
        ? await finishHalt(context, definition.name, row, call)
        : await finishStop(context, definition, row, call)
      counts[isFinished ? 'finished' : 'left']++
    } catch (err) {
      if (!(['overloaded', 'corrupt', 'forbidden'] as const).some((code) => hasCode(err, code))) throw err
      counts.left++
      const where = `saga ${definition.name}/${idOfInbox(row.key)}`
      const message = `${where}: its work cannot be stopped completely yet: ${errorText(err)}`
      logOf(context).warnOnce({ event: 'message-delayed', where, err }, message)
    }
  }
  return counts
}

async function finishStop(
  context: BlockContext,
  { name: saga, keepMs }: Definition,
  row: StoredRow,
  call: CallOptions,
): Promise<boolean> {
  const id = idOfInbox(row.key)
  const { identity, reason } = readStopRequest(row, `${saga}/${id}`)
  await endOrAsk(context, { saga, id, reason }, { ...call, identity })
  // Whatever the request says, a stopped run with this id depends on it.
  const { run } = (await readRuns(context.store, saga, [id], call).next()).value ?? {}
  const isRequested = run !== undefined && (identity ?? run.runId) === run.runId
  if (isRequested && run.endedAt === undefined) return false
  const isUnfinished = run !== undefined && isStopped(run) && run.dueAt === NEVER
  const hasStopped =
    (isRequested || isUnfinished) && (await stopDescendants(context, { saga, id, run }, call))
  if (isUnfinished) {
    const steps = await readIntactSteps(context.store, saga, id, call)
    const target = { ...call, identity: run.runId }
    const inbox = await updateSaga(context, saga, id, target, ({ run, inbox, isClaimed }) => {
      // A child is due at once, so that its parent is notified.
      const dueAt = run.endedAt! + (run.parent === undefined ? keepMs : 0)
      return isStopped(run) && run.dueAt === NEVER && !isClaimed
        ? [{ run, dueAt }, inbox]
        : [undefined, undefined]
    })
    // Only one worker commits that update, so the messages are logged once.
    if (inbox !== undefined)
      logUnreceived(context, saga, id, { inbox, steps: run.hasStaleSteps ? new Map() : steps })
  }
  const { key, version } = row
  const removal = { comparisons: [{ key, version }], operations: [{ kind: 'delete', key } as const] }
  const { committed } = await context.store.commit(removal, call)
  if (committed && !hasStopped && (run === undefined || !isStopped(run))) {
    const where = `saga ${saga}/${id}`
    logOf(context).warn(
      { event: 'message-dropped', where },
      `${where}: the request to stop it had no effect, because the saga is not running`,
    )
  }
  return committed
}
