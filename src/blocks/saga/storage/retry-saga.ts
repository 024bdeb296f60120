import { described } from '../../../foundation/text/described.ts'
import { refuseArgument } from '../../../ports/key-value/limits.ts'
import type { BlockContext } from '../../core/block-context.ts'
import { logOf } from '../../core/monitor.ts'
import { deliverIncoming } from './incoming.ts'
import { RemainingEffects, readSteps } from './remaining-effects.ts'
import {
  describeCleanup,
  type Frontier,
  isCancelled,
  isStopped,
  markRepaired,
  nextOrderOf,
  type RunRecord,
  rootOf,
  rowKey,
  type StepRecord,
} from './saga-rows.ts'
import { beingRemoved, type RunCall, resumed, updateSaga } from './update-saga.ts'

const STEPS_NAMED_MAX = 5

/** Resumes a stuck saga. Its worker then changes the journal (`worker/repair.ts`). Returns false if it is not stuck. */
export async function retrySaga(
  context: BlockContext,
  saga: string,
  id: string,
  {
    from,
    acceptChanges,
    isBulk,
    ...call
  }: RunCall & {
    readonly from?: string | undefined
    readonly acceptChanges?: boolean | undefined
    readonly isBulk?: boolean
  } = {},
): Promise<boolean> {
  const isRetried = await updateSaga(context, saga, id, call, async ({ run }) => {
    const update = resumed(context, run)
    if (update === undefined) return [undefined, false]
    if (from === undefined) {
      const cleanup = run.repair?.cleanup
      // Consent to a deploy, given for many runs, says nothing about the refunds of one of them.
      if (cleanup !== undefined && (isBulk || !acceptChanges))
        refuseArgument(`the saga ${saga}/${id} was not retried`, describeCleanup(cleanup))
      if (!acceptChanges) return [update, true]
      const frontier = await waived(context, { saga, id, run }, call)
      // Accepting the changes includes the failure of a step that they have added.
      return [{ run: { ...update.run, frontier, repair: run.repair } }, true]
    }
    if (update.run.phase === 'undoing')
      refuseArgument(`the saga ${saga}/${id} is stuck in its compensation`, 'retry it without `from`')
    const steps = await readSteps(context.store, { saga, id }, call)
    if (!steps.has(from))
      refuseArgument(`the saga ${saga}/${id} has no step ${described(from)}`, 'name a step that has started')
    const records = [...steps.values()].sort((left, right) => right.order - left.order)
    let fromOrder = Math.min(rootOf(steps, steps.get(from)!).order, run.repair?.fromOrder ?? Infinity)
    // A race is repeated with all its branches, because their old events would decide it again.
    for (const { order, firstOrder = order } of records)
      if (order >= fromOrder) fromOrder = Math.min(fromOrder, firstOrder)
    const round = 1 + Math.max(run.round ?? 0, ...records.map((record) => record.round ?? 0))
    const next: RunRecord = {
      ...update.run,
      round,
      repair: { failed: update.run.repair?.failed, fromOrder },
      frontier: acceptChanges ? await waived(context, { saga, id, run }, call) : undefined,
      scopesUndo: true,
    }
    return [{ run: next, more: [markRepaired(saga, id)] }, true]
  })
  return isRetried ?? false
}

/** The run's frontier, with an operator's consent that the function does not get back to it. */
async function waived(
  context: BlockContext,
  { saga, id, run }: { readonly saga: string; readonly id: string; readonly run: RunRecord },
  call: RunCall,
): Promise<Frontier> {
  const nextOrder = nextOrderOf(await readSteps(context.store, { saga, id }, call))
  return { generation: run.generation, orders: [], nextOrder, isWaived: true }
}

const hasStoppedChild = ({ child, end = {} }: StepRecord): boolean =>
  child !== undefined && 'failed' in end && end.failed.code === 'stopped'

function describeRepeats(steps: readonly string[]): string {
  const more = steps.length > STEPS_NAMED_MAX ? ` and ${steps.length - STEPS_NAMED_MAX} more steps` : ''
  return `may repeat uncompensated effects of ${steps.slice(0, STEPS_NAMED_MAX).join(', ')}${more}`
}

/**
 * Starts a compensated saga again, as a new generation. Returns false if it is not `undone`. If that may repeat an
 * effect, it warns, or with `isBulk` throws `invalid`.
 */
export async function restartSaga(
  context: BlockContext,
  saga: string,
  id: string,
  { isBulk, ...call }: RunCall & { readonly isBulk?: boolean } = {},
): Promise<boolean> {
  // What transactions have sent so far is meant for the generation that has ended.
  await deliverIncoming(context, saga, { id, signal: call.signal, timeoutMs: call.timeoutMs })
  let unprotected: readonly string[] = []
  const isRestarted = await updateSaga(context, saga, id, call, async ({ run, isClaimed }) => {
    const { phase, endedAt: _ended, error: _error, errorDetails: _details, generation = 0, ...rest } = run
    const parent = run.owner ?? run.parent
    if (isStopped(run)) return [undefined, false]
    if (phase !== 'undone' || (isBulk && (isCancelled(run) || parent || isClaimed))) return [undefined, false]
    if (parent !== undefined)
      refuseArgument(`the saga ${saga}/${id} is a child`, `retry or restart ${parent.saga}/${parent.id}`)
    if (isClaimed) throw beingRemoved(saga, id)
    const steps = await readSteps(context.store, { saga, id }, call)
    // A new child would continue the work that an operator has stopped.
    if (isBulk && [...steps.values()].some(hasStoppedChild)) return [undefined, false]
    const effects = new RemainingEffects(context.store, call)
    const keptKeys = await effects.keep({ saga, id, run }, steps)
    unprotected = effects.unprotected
    if (isBulk && unprotected.length > 0)
      refuseArgument(
        `the saga ${saga}/${id} was not restarted, because that ${describeRepeats(unprotected)}`,
        'check these steps, and restart the run by its id',
      )
    const next: RunRecord = {
      ...rest,
      phase: 'running',
      generation: generation + 1,
      hasStaleSteps: true,
      round: undefined,
      repair: undefined,
      repaired: undefined,
      holds: undefined,
      listedAs: undefined,
      keptKeys,
    }
    const more = [{ kind: 'delete', key: rowKey(saga, 'end', id) } as const]
    return [{ run: next, inbox: { messages: [], keys: [] }, more }, true]
  })
  if (isRestarted && unprotected.length > 0) {
    const where = `saga ${saga}/${id}`
    logOf(context).warn(
      { event: 'restart-repeats', where },
      `${where}: the restart ${describeRepeats(unprotected)}`,
    )
  }
  return isRestarted ?? false
}
