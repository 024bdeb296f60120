import { described } from '../../../foundation/text/described.ts'
import { refuseArgument } from '../../../ports/key-value/limits.ts'
import type { BlockContext } from '../../core/block-context.ts'
import { hashOf } from '../../queue/keys/group-rows.ts'
import { deliverIncoming } from './incoming.ts'
import {
  describeCleanup,
  type Frontier,
  isCancelled,
  isStopped,
  logRange,
  markRepaired,
  nextOrderOf,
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
    const steps = await readSteps(context, saga, id, call)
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

async function readSteps(
  { store }: BlockContext,
  saga: string,
  id: string,
  { signal, timeoutMs }: RunCall,
): Promise<Map<string, StepRecord>> {
  const steps = new Map<string, StepRecord>()
  for await (const row of store.range(logRange(saga, id), { signal, timeoutMs })) {
    const name = stepOf(row.key)
    if (name !== '' && name !== REPAIR_MARKER) steps.set(name, readStep(row, `the step ${name}`))
  }
  return steps
}

/** The run's frontier, with an operator's consent that the function does not get back to it. */
async function waived(
  context: BlockContext,
  { saga, id, run }: { readonly saga: string; readonly id: string; readonly run: RunRecord },
  call: RunCall,
): Promise<Frontier> {
  const nextOrder = nextOrderOf(await readSteps(context, saga, id, call))
  return { generation: run.generation, orders: [], nextOrder, isWaived: true }
}

/**
 * The keys of the next generation. A step gets a new key if its effect is known to be gone: it was compensated, or failed
 * with a business error. Any other step may have had its effect, even one without a record.
 */
function keysAfterRestart(run: RunRecord, steps: ReadonlyMap<string, StepRecord>): RunRecord['keptKeys'] {
  const { generation = 0 } = run
  const before = run.keptKeys?.generation === generation ? run.keptKeys : { base: generation, steps: {} }
  const next = { ...before.steps }
  for (const [name, { undo, round, end = {} }] of steps) {
    const isGone = undo === 'done' || ('failed' in end && end.failed.listedAs !== undefined)
    if (isGone || round) next[hashOf(name)] = isGone ? [generation + 1] : [generation, round]
  }
  return { generation: generation + 1, base: before.base, steps: next }
}

const hasStoppedChild = ({ child, end = {} }: StepRecord): boolean =>
  child !== undefined && 'failed' in end && end.failed.code === 'stopped'

/** Starts a compensated saga again, as a new generation. Returns false if it is not `undone`. */
export async function restartSaga(
  context: BlockContext,
  saga: string,
  id: string,
  { isBulk, ...call }: RunCall & { readonly isBulk?: boolean } = {},
): Promise<boolean> {
  // What transactions have sent so far is meant for the generation that has ended.
  await deliverIncoming(context, saga, { id, signal: call.signal, timeoutMs: call.timeoutMs })
  const isRestarted = await updateSaga(context, saga, id, call, async ({ run, isClaimed }) => {
    const { phase, endedAt: _ended, error: _error, errorDetails: _details, generation = 0, ...rest } = run
    const parent = run.owner ?? run.parent
    if (isStopped(run)) return [undefined, false]
    if (phase !== 'undone' || (isBulk && (isCancelled(run) || parent || isClaimed))) return [undefined, false]
    if (parent !== undefined)
      refuseArgument(`the saga ${saga}/${id} is a child`, `retry or restart ${parent.saga}/${parent.id}`)
    if (isClaimed) throw beingRemoved(saga, id)
    const steps = await readSteps(context, saga, id, call)
    // A new child would repeat the effects of a stopped one, which were not compensated.
    if (isBulk && [...steps.values()].some(hasStoppedChild)) return [undefined, false]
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
      keptKeys: keysAfterRestart(run, steps),
    }
    const more = [{ kind: 'delete', key: rowKey(saga, 'end', id) } as const]
    return [{ run: next, inbox: { messages: [], keys: [] }, more }, true]
  })
  return isRestarted ?? false
}
