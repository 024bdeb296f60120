import { DureError } from '../../../foundation/errors.ts'
import { refuseArgument } from '../../../ports/key-value/limits.ts'
import type { StandardSchema } from '../../keyspace/standard-schema.ts'
import { decode } from '../attempt/step-result.ts'
import { frames, type PendingCall, withOuter } from '../execution/call-frame.ts'
import { never } from '../execution/in-flight.ts'
import type { StepScheduler } from '../execution/step-scheduler.ts'
import type { MessagesOptions, SagaMessage } from '../steps.ts'
import { encodeResult } from '../storage/journal.ts'
import { putReply, replyKey } from '../storage/replies.ts'
import { NEVER, type StepRecord } from '../storage/saga-rows.ts'
import { asEnded, withMessageDropped } from '../storage/step-transitions.ts'
import { logDropped, replyStepOf, type Turn } from '../storage/taken-messages.ts'
import { checkMessages, checkMessagesOptions, failIfRefused } from './check-steps.ts'
import { awaitMessage } from './receive-step.ts'
import { refuseQuestion } from './refuse-question.ts'

interface Loop {
  readonly names: readonly string[]
  readonly waitMs: number
  readonly schemaOf: (name: string) => StandardSchema<unknown> | undefined
  readonly check: () => void
}

/** Implements `steps.messages`. Each turn of the loop is a step, whose record has the message, and never gives it back. */
export function messagesStep(
  scheduler: StepScheduler,
  name: string,
  names: readonly string[],
  options: MessagesOptions<Record<string, unknown>> = {},
): AsyncIterable<SagaMessage> {
  checkMessages(name, names)
  const { waitMs = Number.POSITIVE_INFINITY, schemas = {} } = options
  const schemaOf = (each: string) => (Object.hasOwn(schemas, each) ? schemas[each] : undefined)
  const check = () => checkMessagesOptions(name, names, options)
  const loop = { names: [...names], waitMs: Math.max(0, waitMs), schemaOf, check }
  // The number continues if the function leaves the loop, and iterates again.
  let count = 0
  return {
    async *[Symbol.asyncIterator]() {
      using _loop = scheduler.timelines.main.enterLoop()
      for (;;) {
        const number = ++count
        const step = `${name} ${number}`
        const taken = await takeMessage(scheduler, step, loop)
        if (taken === undefined) return
        if (taken === 'skipped') continue
        const branches = withOuter(frames.getStore()?.branch)
        for (const { openMessages } of branches) openMessages.add(step)
        try {
          yield {
            name: taken.name,
            value: taken.value,
            number,
            reply: replier(scheduler, step, taken.replyTo),
          }
        } finally {
          for (const { openMessages } of branches) openMessages.delete(step)
        }
      }
    },
  }
}

function takeMessage(
  scheduler: StepScheduler,
  step: string,
  { names, waitMs, schemaOf, check }: Loop,
): Promise<Turn | 'skipped' | undefined> {
  return scheduler.track(step, async (call) => {
    if (!scheduler.journal.steps.has(step) && failIfRefused(scheduler, call, check)) return never()
    call.isTurn = true
    const existing = scheduler.register(call)
    let end = existing?.end
    if (end !== undefined) scheduler.timelines.of(call).replay(call, existing!)
    else {
      const untilMs = scheduler.mailbox.deadline(names, waitMs)
      const fields = { untilMs, ...(untilMs < NEVER && !existing && scheduler.lagOf(call)) }
      end = await awaitMessage(scheduler, call, await scheduler.begin(call, existing, fields), {
        names,
        hasSchema: (name) => schemaOf(name) !== undefined,
        ifLate: {},
        async read({ name, data, replyTo }) {
          await decode(data, schemaOf(name))
          return { end: { result: { name, value: data, replyTo } satisfies Turn }, lagMs: undefined }
        },
      })
    }
    const taken = await scheduler.decode<Turn | undefined>(call, end)
    if (taken === undefined) return undefined
    if (existing?.isDropped) return 'skipped'
    if (!names.includes(taken.name) && !isFromOperator(existing, taken)) {
      await skipUnlisted(scheduler, call, taken)
      return 'skipped'
    }
    if (taken.replyTo !== undefined) scheduler.mailbox.questions.set(replyStepOf(step), taken.replyTo)
    return { ...taken, value: await scheduler.decode(call, { result: taken.value }, schemaOf(taken.name)) }
  })
}

/**
 * Whether `run.skip` has supplied the turn's message, so that no other code has ever listed its name. In every release, `skip`
 * moves the deadline to the step's end, and stores no time of sending.
 */
function isFromOperator(record: StepRecord | undefined, { name }: Turn): boolean {
  if (record?.endedAt === undefined || typeof name !== 'string') return false
  return record.occurredAt === undefined && record.untilMs === Math.floor(record.endedAt)
}

/**
 * Deals with a message that the run has handled, and that this code does not list. The replay fails, so that the run waits
 * for code that lists it, unless an operator has accepted the change, or the run is being compensated.
 */
async function skipUnlisted(
  scheduler: StepScheduler,
  call: PendingCall,
  { name, replyTo }: Turn,
): Promise<void> {
  const { context, journal, stopPoint } = scheduler
  const step = call.name
  const record = journal.steps.get(step)!
  if (scheduler.isReplayOnly) return
  if (!stopPoint.acceptsChanges) {
    const error = new DureError(
      'invalid',
      `the run has handled the message ${name}, which its loop does not list: deploy code that lists it, or skip such messages with retry({ acceptChanges: true })`,
    )
    return scheduler.failReplay(error, step) ? never() : Promise.reject(error)
  }
  if (!scheduler.isLive) return
  await scheduler.write(call, async () => {
    if (replyTo !== undefined && !journal.steps.has(replyStepOf(step)))
      await refuseQuestion(scheduler, replyTo, 'it took the message, and its code no longer lists that name')
    await journal.write(step, withMessageDropped(record))
  })
  const dropped = [{ step, record, message: { name } }]
  logDropped(context, journal.claimed, dropped, (message) => `skips ${message} that its loop no longer lists`)
}

function replier(scheduler: StepScheduler, step: string, replyTo: string | undefined): SagaMessage['reply'] {
  let hasReplied = false
  return (value) => {
    if (hasReplied) refuseArgument(`the message of the step ${step} has got a reply already`, 'reply once')
    const result = encodeResult(value, `the reply to the step ${step}`)
    hasReplied = true
    return replyTo === undefined ? Promise.resolve() : reply(scheduler, replyStepOf(step), replyTo, result)
  }
}

/** The reply is stored with its step, so a replay does not send it again. */
function reply(scheduler: StepScheduler, name: string, replyTo: string, result: unknown): Promise<void> {
  return scheduler.track(name, async (call) => {
    const existing = scheduler.register(call)
    if (existing?.end !== undefined) return scheduler.result<void>(call, existing)
    const record = await scheduler.begin(call, existing)
    // The caller may read the run's progress as soon as it has the reply.
    await scheduler.write(call, () => scheduler.reports.store())
    const { saga, id } = scheduler.journal.claimed
    const nowMs = scheduler.nowMs()
    const occurredAt = scheduler.timelines.of(call).clockMs || nowMs
    const ended = asEnded(record, { end: {}, endedAt: nowMs, occurredAt })
    await scheduler.end(call, ended, [putReply(replyKey(saga, id, replyTo), { reply: result })])
  })
}
