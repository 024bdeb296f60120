import { described } from '../../../foundation/text/described.ts'
import { refuseArgument } from '../../../ports/key-value/limits.ts'
import type { BlockContext } from '../../core/block-context.ts'
import { readSteps } from './remaining-effects.ts'
import {
  describeCleanup,
  type Frontier,
  markRepaired,
  nextOrderOf,
  type RunRecord,
  rootOf,
} from './saga-rows.ts'
import { type RunCall, resumed, updateSaga } from './update-saga.ts'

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
