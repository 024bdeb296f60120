import { refuseArgument } from '../../../ports/key-value/limits.ts'
import type { StandardSchema } from '../../keyspace/standard-schema.ts'
import { decode } from '../attempt/step-result.ts'
import { frames, withOuter } from '../execution/call-frame.ts'
import type { StepScheduler } from '../execution/step-scheduler.ts'
import type { MessagesOptions, SagaMessage } from '../steps.ts'
import { encodeResult } from '../storage/journal.ts'
import { putReply, replyKey } from '../storage/replies.ts'
import { NEVER } from '../storage/saga-rows.ts'
import { checkMessages } from './check-steps.ts'
import { awaitMessage } from './receive-step.ts'

/** The stored result of one turn of the loop. A turn that has timed out has none. */
interface Taken {
  readonly name: string
  readonly value?: unknown
  readonly replyTo?: string | undefined
}

interface Loop {
  readonly names: readonly string[]
  readonly waitMs: number
  readonly schemaOf: (name: string) => StandardSchema<unknown> | undefined
}

/** Implements `steps.messages`. Each turn of the loop is a step, whose record has the message, and never gives it back. */
export function messagesStep(
  scheduler: StepScheduler,
  name: string,
  names: readonly string[],
  options: MessagesOptions<Record<string, unknown>> = {},
): AsyncIterable<SagaMessage> {
  checkMessages(scheduler.context, name, names, options)
  const { waitMs = Number.POSITIVE_INFINITY, schemas = {} } = options
  const schemaOf = (each: string) => (Object.hasOwn(schemas, each) ? schemas[each] : undefined)
  const loop = { names: [...names], waitMs: Math.max(0, waitMs), schemaOf }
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
  { names, waitMs, schemaOf }: Loop,
): Promise<Taken | undefined> {
  return scheduler.track(step, async (call) => {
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
          return { end: { result: { name, value: data, replyTo } satisfies Taken }, lagMs: undefined }
        },
      })
    }
    const taken = await scheduler.decode<Taken | undefined>(call, end)
    if (taken === undefined) return undefined
    if (taken.replyTo !== undefined) scheduler.mailbox.questions.set(replyStepOf(step), taken.replyTo)
    return { ...taken, value: await scheduler.decode(call, { result: taken.value }, schemaOf(taken.name)) }
  })
}

const replyStepOf = (step: string): string => `${step} reply`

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
    const ended = {
      ...record,
      end: {},
      endedAt: nowMs,
      occurredAt: scheduler.timelines.of(call).clockMs || nowMs,
    }
    await scheduler.end(call, ended, [putReply(replyKey(saga, id, replyTo), { reply: result })])
  })
}
