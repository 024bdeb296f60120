import { described } from '../../../foundation/text/described.ts'
import { refuseArgument } from '../../../ports/key-value/limits.ts'
import type { BlockContext } from '../../core/block-context.ts'
import { requestHalt } from './cancel-run.ts'
import { findChildMessage } from './child-messages.ts'
import type { Inbox } from './inbox.ts'
import { findLastingEffects } from './lasting-effects.ts'
import { type Repeat, type Run, readSteps } from './remaining-effects.ts'
import { putReply, replyKey } from './replies.ts'
import { checkRepeat, listed } from './restart-saga.ts'
import {
  DATA_BYTES_MAX,
  describeCleanup,
  type Frontier,
  isRepeated,
  nextOrderOf,
  type Progress,
  type RunRecord,
  rootOf,
  type StepRecord,
} from './saga-rows.ts'
import {
  replyStepOf,
  type TakenMessage,
  takenMessages,
  warnOfUnkept,
  withTakenMessages,
} from './taken-messages.ts'
import { type RunCall, resumed, updateSaga } from './update-saga.ts'

interface RetryCall extends RunCall {
  readonly from?: string | undefined
  readonly keepMessages?: boolean | undefined
  readonly repeat?: Repeat | undefined
  readonly acceptChanges?: boolean | undefined
  readonly isBulk?: boolean
}

/** What a retry with `from` takes out of the journal. */
interface Rewind {
  /** The steps from this `order` on are compensated, deleted and repeated. */
  readonly fromOrder: number
  /** Makes the keys of the repeated steps differ from all earlier ones. */
  readonly round: number
  /** Those that no earlier retry repeats already. */
  readonly steps: Progress['steps']
  readonly taken: readonly TakenMessage[]
  /** The `replyTo` of the questions among them that have no reply. */
  readonly unanswered: readonly string[]
  /** The steps among them that have started a child. */
  readonly calls: readonly (readonly [step: string, record: StepRecord])[]
}

/** Resumes a stuck saga. Its worker then changes the journal (`worker/repair.ts`). Returns false if it is not stuck. */
export async function retrySaga(
  context: BlockContext,
  saga: string,
  id: string,
  { from, keepMessages, repeat, acceptChanges, isBulk, ...call }: RetryCall = {},
): Promise<boolean> {
  if (keepMessages !== undefined && typeof keepMessages !== 'boolean')
    refuseArgument(`keepMessages is ${described(keepMessages)}`, 'use true or false')
  checkRetryRepeat(from, repeat)
  // Without the option, the only messages are those that no step has received yet, and these are always kept.
  const keeps = keepMessages !== false
  const retried = await updateSaga<Rewind | boolean>(context, saga, id, call, async ({ run, inbox }) => {
    const update = resumed(context, run)
    if (update === undefined) return [undefined, false]
    const frontier = acceptChanges ? await waived(context, { saga, id, run }, call) : undefined
    if (from === undefined) {
      const cleanup = run.repair?.cleanup
      // Consent to a deploy, given for many runs, says nothing about the refunds of one of them.
      if (cleanup !== undefined && (isBulk || !acceptChanges))
        refuseArgument(`the saga ${saga}/${id} was not retried`, describeCleanup(cleanup))
      // Accepting the changes includes the failure of a step that they have added.
      return [acceptChanges ? { run: { ...update.run, frontier, repair: run.repair } } : update, true]
    }
    if (update.run.phase === 'undoing')
      refuseArgument(`the saga ${saga}/${id} is stuck in its compensation`, 'retry it without `from`')
    const steps = await readSteps(context.store, { saga, id }, call)
    if (!steps.has(from) || run.hasStaleSteps)
      refuseArgument(`the saga ${saga}/${id} has no step ${described(from)}`, 'name a step that has started')
    const rewind = rewindTo(from, { run, steps })
    if (keepMessages === undefined) await refuseIfReceived(context, { saga, id, run }, rewind)
    if (repeat !== 'all') {
      const search = { store: context.store, from, repeat: new Set(repeat) }
      refuseLastingEffects(`${saga}/${id}`, await findLastingEffects(search, { saga, id, run }, rewind.steps))
    }
    // The children may still get messages, so the worker collects theirs after it has compensated them.
    const keptCalls = [
      ...(run.repair?.keptCalls ?? []),
      ...(keeps ? rewind.calls.map(([, { order }]) => order) : []),
    ]
    const next: RunRecord = {
      ...update.run,
      round: rewind.round,
      repair: { failed: update.run.repair?.failed, fromOrder: rewind.fromOrder, keptCalls },
      frontier,
      scopesUndo: true,
    }
    const kept = keeps && rewind.taken.length > 0 && { inbox: refilled(inbox, rewind, `${saga}/${id}`) }
    return [{ run: next, more: requestHalt(saga, id, steps), ...kept }, rewind]
  })
  if (typeof retried !== 'object') return retried ?? false
  if (keeps) warnOfUnkept(context, { saga, id }, retried.taken)
  else await refuseQuestions(context, saga, id, retried)
  return true
}

function rewindTo(from: string, { run, steps }: Progress): Rewind {
  const records = [...steps.values()].sort((left, right) => right.order - left.order)
  let fromOrder = Math.min(rootOf(steps, steps.get(from)!).order, run.repair?.fromOrder ?? Infinity)
  // A race is repeated with all its branches, because their old events would decide it again.
  for (const { order, firstOrder = order } of records)
    if (order >= fromOrder) fromOrder = Math.min(fromOrder, firstOrder)
  const round = 1 + Math.max(run.round ?? 0, ...records.map((record) => record.round ?? 0))
  // An earlier retry that is stuck in its compensations has already kept or dropped the messages of its steps.
  const isNewlyRepeated = (record: StepRecord): boolean =>
    rootOf(steps, record).order >= fromOrder && !isRepeated({ run, steps }, record)
  const taken = takenMessages(steps).filter(({ record }) => isNewlyRepeated(record))
  const repeated = [...steps].filter(([, record]) => isNewlyRepeated(record))
  const calls = repeated.filter(([, { child }]) => child !== undefined)
  const unanswered = taken.flatMap(({ step, message }) =>
    steps.has(replyStepOf(step)) ? [] : (message.replyTo ?? []),
  )
  return { fromOrder, round, steps: new Map(repeated), taken, unanswered, calls }
}

export function checkRetryRepeat(from: string | undefined, repeat: Repeat | undefined): void {
  checkRepeat(repeat)
  if (repeat !== undefined && from === undefined)
    refuseArgument(
      'a plain retry repeats no completed step',
      'pass `repeat` only with `from`, or in a restart',
    )
}

function refuseLastingEffects(name: string, steps: readonly string[]): void {
  if (steps.length === 0) return
  refuseArgument(
    `the saga ${name} was not retried, because that may repeat uncompensated effects of ${listed(steps)}`,
    'retry from a later step, or name those that may run again in `repeat`',
  )
}

/** Keeping a wrong message is as harmful as dropping a right one, so the caller must choose. */
async function refuseIfReceived(
  { store }: BlockContext,
  parent: Run,
  { taken, calls }: Rewind,
): Promise<void> {
  const own = taken.find(({ isSkipped }) => !isSkipped)?.step
  const step = own ?? (await findChildMessage(store, parent, calls))
  if (step === undefined) return
  refuseArgument(
    `the saga ${parent.saga}/${parent.id} was not retried, because that repeats the step ${step}, which ${own === undefined ? 'may have' : 'has'} received a message`,
    'pass keepMessages: true to deliver such messages again, or keepMessages: false to drop them',
  )
}

function refilled(inbox: Inbox, { taken }: Rewind, name: string): Inbox {
  const next = withTakenMessages(inbox, taken)
  const sizeBytes = Buffer.byteLength(JSON.stringify(next))
  if (sizeBytes <= DATA_BYTES_MAX) return next
  return refuseArgument(
    `the saga ${name} was not retried, because its inbox would have ${sizeBytes} bytes with the messages to keep`,
    `at most ${DATA_BYTES_MAX} fit: retry from a later step, or save the messages from run.state({ results: true }), drop them, and send them again`,
  )
}

async function refuseQuestions(
  context: BlockContext,
  saga: string,
  id: string,
  { unanswered }: Rewind,
): Promise<void> {
  const refusal = 'it took the message, and a retry from an earlier step has dropped it'
  for (const replyTo of unanswered)
    await context.store.commit({ operations: [putReply(replyKey(saga, id, replyTo), { refusal })] })
}

/** The run's frontier, with an operator's consent that the function does not get back to it. */
async function waived(context: BlockContext, { saga, id, run }: Run, call: RunCall): Promise<Frontier> {
  const nextOrder = nextOrderOf(await readSteps(context.store, { saga, id }, call))
  return { generation: run.generation, orders: [], nextOrder, isWaived: true }
}
