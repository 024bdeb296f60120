import { counted } from '../../../foundation/text/counted.ts'
import type { BlockContext } from '../../core/block-context.ts'
import { logOf } from '../../core/monitor.ts'
import type { Inbox, Message } from './inbox.ts'
import type { StepRecord } from './saga-rows.ts'

const STEPS_NAMED_MAX = 5

/** The stored result of one turn of `steps.messages`. A turn that has timed out has none. */
export interface Turn {
  readonly name: string
  readonly value?: unknown
  readonly replyTo?: string | undefined
}

/** A message that has left the inbox, so that only the record of its step has it. */
export interface TakenMessage {
  readonly step: string
  readonly record: StepRecord
  readonly message: Message
  /** The result came from `run.skip`. A retry does not keep it, so that the step can get the real message. */
  readonly isSkipped?: boolean
}

export const replyStepOf = (turn: string): string => `${turn} reply`

/** Returns the messages in a journal, in the order in which its steps took them. */
export function takenMessages(steps: ReadonlyMap<string, StepRecord>): TakenMessage[] {
  const passedOn = new Set([...steps.values()].flatMap(({ takenFrom = [] }) => takenFrom))
  const takenAt = ({ record }: TakenMessage): number => record.rank ?? record.endedAt!
  return [...steps]
    .flatMap(([step, record]) =>
      passedOn.has(step) || record.isDropped ? [] : (messageOf(step, record) ?? []),
    )
    .sort((left, right) => takenAt(left) - takenAt(right) || left.record.order - right.record.order)
}

function messageOf(step: string, record: StepRecord): TakenMessage | undefined {
  const { end, occurredAt: sentAt, untilMs, child, jobs } = record
  if (end === undefined || 'failed' in end || child || jobs) return undefined
  const { result } = end
  if (sentAt === undefined && result !== undefined && isSkippedWait(record))
    return { step, record, message: { name: 'the result of run.skip' }, isSkipped: true }
  // Only the steps that wait for a message have both times.
  if (untilMs === undefined || sentAt === undefined) return undefined
  const { envelope } = record
  if (envelope !== undefined)
    return { step, record, message: { name: envelope.name, data: result, sentAt, replyTo: envelope.replyTo } }
  // What is left is a turn of `steps.messages`, or a wait that has timed out.
  if (result === undefined) return undefined
  const { name, value, replyTo } = result as Turn
  return { step, record, message: { name, data: value, sentAt, replyTo } }
}

/** `run.skip` moves the deadline of a step to its end. Sleeps and handlers are told apart by their own fields. */
const isSkippedWait = ({ untilMs, endedAt, kind, failures, undo }: StepRecord): boolean =>
  untilMs === Math.floor(endedAt!) && (kind ?? failures ?? undo) === undefined

/** Puts messages back into an inbox, behind those that were sent earlier and are still there. */
export function withTakenMessages(inbox: Inbox, taken: readonly TakenMessage[]): Inbox {
  const waiting = [...inbox.messages]
  const messages: Message[] = []
  for (const { message, isSkipped } of taken) {
    if (isSkipped) continue
    while ((waiting[0]?.sentAt ?? Infinity) < message.sentAt!) messages.push(waiting.shift()!)
    messages.push(message)
  }
  return { ...inbox, messages: [...messages, ...waiting] }
}

/** Logs `message-dropped`. `explain` gets a phrase that names the messages and their steps. */
export function logDropped(
  context: BlockContext,
  { saga, id }: { readonly saga: string; readonly id: string },
  dropped: readonly TakenMessage[],
  explain: (messages: string) => string,
): void {
  if (dropped.length === 0) return
  const named = dropped
    .slice(0, STEPS_NAMED_MAX)
    .map(({ step, message }) => `${message.name} at the step ${step}`)
  if (dropped.length > named.length) named.push(`and ${dropped.length - named.length} more`)
  const where = `saga ${saga}/${id}`
  logOf(context).warn(
    { event: 'message-dropped', where, count: dropped.length, steps: dropped.map(({ step }) => step) },
    `${where}: ${explain(`${counted(dropped.length, 'message')} (${named.join(', ')})`)}`,
  )
}

/** Names the messages that a retry with `keepMessages` may not deliver again. */
export function warnOfUnkept(
  context: BlockContext,
  run: { readonly saga: string; readonly id: string },
  kept: readonly TakenMessage[],
): void {
  logDropped(
    context,
    run,
    kept.filter(({ isSkipped }) => isSkipped),
    (messages) => `the retry does not keep ${messages}. Send the real message, or skip the step again`,
  )
  logDropped(
    context,
    run,
    kept.filter(({ record }) => record.envelope?.isNameAssumed),
    (messages) =>
      `the retry assumes the names of ${messages} that an earlier release did not record. If such a step has sentAs, send its message again`,
  )
}
