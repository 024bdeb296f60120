import { namedList } from '../../../foundation/text/counted.ts'
import { described } from '../../../foundation/text/described.ts'
import { refuseArgument } from '../../../ports/key-value/limits.ts'
import type { BlockContext } from '../../core/block-context.ts'
import { logOf } from '../../core/monitor.ts'
import { type ChildMessages, readChildMessages } from './child-messages.ts'
import type { Inbox } from './inbox.ts'
import { readSteps } from './remaining-effects.ts'
import { putReply, replyKey } from './replies.ts'
import {
  DATA_BYTES_MAX,
  describeCleanup,
  type Frontier,
  isRepeated,
  markRepaired,
  nextOrderOf,
  type Progress,
  type RunRecord,
  rootOf,
  type StepRecord,
} from './saga-rows.ts'
import {
  logDropped,
  replyStepOf,
  type TakenMessage,
  takenMessages,
  withTakenMessages,
} from './taken-messages.ts'
import { type RunCall, resumed, updateSaga } from './update-saga.ts'

interface RetryCall extends RunCall {
  readonly from?: string | undefined
  readonly keepMessages?: boolean | undefined
  readonly acceptChanges?: boolean | undefined
  readonly isBulk?: boolean
}

/** What a retry with `from` takes out of the journal. */
interface Rewind {
  /** The steps from this `order` on are compensated, deleted and repeated. */
  readonly fromOrder: number
  /** Makes the keys of the repeated steps differ from all earlier ones. */
  readonly round: number
  readonly taken: readonly TakenMessage[]
  /** The `replyTo` of the questions among them that have no reply. */
  readonly unanswered: readonly string[]
  /** The steps that no earlier retry repeats already. */
  readonly repeated: readonly (readonly [string, StepRecord])[]
}

interface Rewound extends Rewind {
  readonly children: ChildMessages
  /** Whether the inbox has room for the messages of the children. */
  readonly hasRoom: boolean
}

/** Resumes a stuck saga. Its worker then changes the journal (`worker/repair.ts`). Returns false if it is not stuck. */
export async function retrySaga(
  context: BlockContext,
  saga: string,
  id: string,
  { from, keepMessages, acceptChanges, isBulk, ...call }: RetryCall = {},
): Promise<boolean> {
  const retried = await updateSaga<Rewound | boolean>(context, saga, id, call, async ({ run, inbox }) => {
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
    if (!steps.has(from))
      refuseArgument(`the saga ${saga}/${id} has no step ${described(from)}`, 'name a step that has started')
    const rewind = rewindTo(from, { run, steps })
    const next: RunRecord = {
      ...update.run,
      round: rewind.round,
      repair: { failed: update.run.repair?.failed, fromOrder: rewind.fromOrder },
      frontier,
      scopesUndo: true,
    }
    const children = await readChildMessages(context.store, { saga, id, run }, rewind.repeated, call)
    const own = keepMessages && rewind.taken.length > 0 ? refilled(inbox, rewind, `${saga}/${id}`) : inbox
    const all = { ...own, messages: [...own.messages, ...children.inboxes] }
    const hasRoom = sizeOf(all) <= DATA_BYTES_MAX
    const kept = keepMessages && { inbox: hasRoom ? all : own }
    return [
      { run: next, ...kept, more: [markRepaired(saga, id)] },
      { ...rewind, children, hasRoom },
    ]
  })
  if (typeof retried !== 'object') return retried ?? false
  if (keepMessages) warnOfUnkept(context, saga, id, retried)
  else await dropMessages(context, saga, id, retried)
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
  const unanswered = taken.flatMap(({ step, message }) =>
    steps.has(replyStepOf(step)) ? [] : (message.replyTo ?? []),
  )
  return { fromOrder, round, taken, unanswered, repeated }
}

const sizeOf = (inbox: Inbox): number => Buffer.byteLength(JSON.stringify(inbox))

function refilled(inbox: Inbox, { taken }: Rewind, name: string): Inbox {
  const next = withTakenMessages(inbox, taken)
  const sizeBytes = sizeOf(next)
  if (sizeBytes <= DATA_BYTES_MAX) return next
  return refuseArgument(
    `the saga ${name} was not retried, because its inbox would have ${sizeBytes} bytes with the messages to keep`,
    `at most ${DATA_BYTES_MAX} fit: retry from a later step, or save the messages from run.state({ results: true }), drop them, and send them again`,
  )
}

/** Names the messages that a retry with `keepMessages` may not deliver again. */
function warnOfUnkept(
  context: BlockContext,
  saga: string,
  id: string,
  { taken, children, hasRoom }: Rewound,
): void {
  logDropped(
    context,
    { saga, id },
    [...taken, ...(hasRoom ? children.taken : [])].filter(({ isNameAssumed }) => isNameAssumed),
    (messages) =>
      `the retry assumes the names of ${messages} that a release before 0.7 received. If such a step has sentAs, send its message again`,
  )
  logDropped(
    context,
    { saga, id },
    hasRoom ? [] : children.taken,
    (messages) =>
      `the retry drops ${messages} that children had received, because the run's inbox takes at most ${DATA_BYTES_MAX} bytes. Send what is still needed to the new children`,
  )
  if (children.unknown.length === 0) return
  const where = `saga ${saga}/${id}`
  const named = children.unknown.map(([step, reason]) => `${step} (its child ${reason})`)
  logOf(context).warn(
    { event: 'message-dropped', where, steps: children.unknown.map(([step]) => step) },
    `${where}: the retry cannot keep any messages of the ${namedList('step', named)}. Send what is still needed to the new children`,
  )
}

async function dropMessages(
  context: BlockContext,
  saga: string,
  id: string,
  { taken, unanswered, children }: Rewound,
): Promise<void> {
  logDropped(
    context,
    { saga, id },
    [...taken, ...children.taken],
    (messages) =>
      `the retry drops ${messages} that the run had received. Send what is still needed again, with new idempotency keys; a retry with keepMessages does that itself`,
  )
  const refusal = 'it took the message, and a retry from an earlier step has dropped it'
  for (const replyTo of unanswered)
    await context.store.commit({ operations: [putReply(replyKey(saga, id, replyTo), { refusal })] })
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
