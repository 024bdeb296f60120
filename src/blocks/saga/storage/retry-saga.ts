import { described } from '../../../foundation/text/described.ts'
import { refuseArgument } from '../../../ports/key-value/limits.ts'
import type { BlockContext } from '../../core/block-context.ts'
import { deliverIncoming } from './incoming.ts'
import {
  isCancelled,
  logRange,
  markRepaired,
  REPAIR_MARKER,
  type RunRecord,
  readStep,
  rootOf,
  rowKey,
  type StepRecord,
  stepOf,
} from './saga-rows.ts'
import { beingRemoved, type RunCall, resumed, updateSaga } from './update-saga.ts'

/** Resumes a stuck saga. Its worker then changes the journal (`worker/repair.ts`). Returns false if it is not stuck. */
export async function retrySaga(
  context: BlockContext,
  saga: string,
  id: string,
  { from, ...call }: RunCall & { readonly from?: string | undefined } = {},
): Promise<boolean> {
  const isRetried = await updateSaga(context, saga, id, call, async ({ run }) => {
    const update = resumed(context, run)
    if (update === undefined || from === undefined) return [update, update !== undefined]
    if (update.run.phase === 'undoing')
      refuseArgument(`the saga ${saga}/${id} is stuck in its compensation`, 'retry it without `from`')
    const steps = new Map<string, StepRecord>()
    const { signal, timeoutMs } = call
    for await (const row of context.store.range(logRange(saga, id), { signal, timeoutMs })) {
      const name = stepOf(row.key)
      if (name !== '' && name !== REPAIR_MARKER) steps.set(name, readStep(row, `the step ${name}`))
    }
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
      repair: { failed: run.repair?.failed, fromOrder },
      scopesUndo: true,
    }
    return [{ run: next, more: [markRepaired(saga, id)] }, true]
  })
  return isRetried ?? false
}

/** Starts a compensated saga again, as a new generation with new step keys. Returns false if it is not `undone`. */
export async function restartSaga(
  context: BlockContext,
  saga: string,
  id: string,
  { isBulk, ...call }: RunCall & { readonly isBulk?: boolean } = {},
): Promise<boolean> {
  // What transactions have sent so far is meant for the generation that has ended.
  await deliverIncoming(context, saga, { id, signal: call.signal, timeoutMs: call.timeoutMs })
  const isRestarted = await updateSaga(context, saga, id, call, ({ run, isClaimed }) => {
    const { phase, endedAt: _ended, error: _error, errorDetails: _details, generation = 0, ...rest } = run
    const parent = run.owner ?? run.parent
    if (phase !== 'undone' || (isBulk && (isCancelled(run) || parent || isClaimed))) return [undefined, false]
    if (parent !== undefined)
      refuseArgument(`the saga ${saga}/${id} is a child`, `retry or restart ${parent.saga}/${parent.id}`)
    if (isClaimed) throw beingRemoved(saga, id)
    const next: RunRecord = {
      ...rest,
      phase: 'running',
      generation: generation + 1,
      hasStaleSteps: true,
      round: undefined,
      repair: undefined,
      repaired: undefined,
    }
    const more = [{ kind: 'delete', key: rowKey(saga, 'end', id) } as const]
    return [{ run: next, inbox: { messages: [], keys: [] }, more }, true]
  })
  return isRestarted ?? false
}
