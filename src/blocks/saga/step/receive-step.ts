import { errorText } from '../../core/error-text.ts'
import { logOf } from '../../core/monitor.ts'
import { decode } from '../attempt/step-result.ts'
import type { EventTime } from '../execution/agenda.ts'
import { type PendingCall, withOuter } from '../execution/call-frame.ts'
import { never } from '../execution/in-flight.ts'
import type { Delivery } from '../execution/mailbox.ts'
import type { StepScheduler } from '../execution/step-scheduler.ts'
import type { ReceiveOptions } from '../steps.ts'
import { endMessage, type Message as StoredMessage } from '../storage/inbox.ts'
import { NEVER, type StepEnd, type StepRecord } from '../storage/saga-rows.ts'
import { asEnded, asReceived, type Receipt, withoutWait, withRefusal } from '../storage/step-transitions.ts'
import { checkReceive, checkReceiveNames, failIfRefused } from './check-steps.ts'

/** Implements `steps.receive`. */
export function receiveStep<Message>(
  scheduler: StepScheduler,
  name: string,
  options: ReceiveOptions<Message> = {},
): Promise<Message> {
  const { schema, waitMs = Number.POSITIVE_INFINITY, sentAs = name } = { ...options }
  return scheduler.track(name, async (call) => {
    if (!scheduler.journal.steps.has(name)) {
      if (failIfRefused(scheduler, call, () => checkReceiveNames(options))) return never()
      checkReceive(options)
    }
    const existing = scheduler.register(call)
    if (existing?.end !== undefined) return scheduler.result(call, existing, schema)
    const untilMs = scheduler.mailbox.deadline([sentAs], Math.max(0, waitMs))
    // If earlier code retried or slept under this name, the stored time is not a deadline.
    const isStale = existing?.failures !== undefined || (existing?.kind === 'sleep' && untilMs >= NEVER)
    const record = await scheduler.begin(call, isStale ? withoutWait(existing!) : existing, {
      untilMs,
      ...(untilMs < NEVER && !existing && scheduler.lagOf(call)),
      ...(call.frame.branch && !existing && { racesFor: sentAs }),
    })
    const end = await awaitMessage(scheduler, call, record, {
      names: [sentAs],
      hasSchema: () => schema !== undefined,
      async read({ data, replyTo }) {
        await decode(data, schema)
        const branches = withOuter(call.frame.branch).map(({ race, key }) => [race.name, key] as const)
        const envelope = { name: sentAs, replyTo }
        const received = branches.length === 0 ? undefined : { ...envelope, branches }
        return { end: data === undefined ? {} : { result: data }, envelope, received, lagMs: undefined }
      },
    })
    return scheduler.decode(call, end, schema)
  })
}

interface Wanted {
  readonly names: readonly string[]
  /** Converts a message to fields of the record. If it throws, the message is marked as refused and the wait continues. */
  readonly read: (delivery: Delivery) => Promise<Receipt>
  /** Only a step with a schema for a message is offered one that was refused before. */
  readonly hasSchema?: (name: string) => boolean
  /** The step's outcome if no message is sent in time. By default it fails. */
  readonly ifLate?: StepEnd
}

/** Waits for a message that was sent no later than the step's deadline (`record.untilMs`), and returns the step's outcome. */
export async function awaitMessage(
  scheduler: StepScheduler,
  call: PendingCall,
  record: StepRecord,
  { names, read, hasSchema, ifLate }: Wanted,
): Promise<StepEnd> {
  const { name } = call
  const refused = new Set<string>()
  // Release 0.6 kept the questions that it had refused. They must never run.
  const reconsiders = (message: StoredMessage): boolean =>
    message.replyTo === undefined && hasSchema?.(message.name) === true && !refused.has(contentOf(message))
  const next = () => scheduler.mailbox.next(names, record.untilMs, reconsiders)
  const isChild = names[0] === endMessage(name)
  const eventTime = (): EventTime | undefined => {
    const found = next()
    if (found === undefined) return undefined
    const { sentAtMs, position, replyTo } = found
    return {
      realMs: sentAtMs,
      position,
      lagMs: isChild ? record.lagMs : 0,
      isQuestion: replyTo !== undefined,
    }
  }
  const isLate = (): boolean => record.untilMs! <= scheduler.nowMs()
  // The call keeps its place while its commit conflicts with new messages.
  for (let hasPlace = false; record.end === undefined;) {
    if (!(hasPlace && (next() || isLate()))) await scheduler.until(call, record, 'message', eventTime)
    scheduler.stopIfRecalled(call)
    // A cancellation ends the run's jobs, and the function must not take that for their failure.
    if (isChild && scheduler.isLive) scheduler.checkCancellation()
    await scheduler.mayBegin(call)
    const delivery = next()
    const before = record
    if (delivery !== undefined)
      record =
        (await scheduler.write(call, () => take(scheduler, call, record, delivery, read, refused))) ?? record
    else if (isLate()) {
      const failed = {
        message: `no message was sent to the step ${name} before its deadline`,
        code: 'not-acquired',
      }
      const ending = { end: ifLate ?? { failed }, endedAt: scheduler.nowMs(), occurredAt: record.untilMs }
      const late = scheduler.timelines.of(call).ranked(call, asEnded(record, ending))
      // Store the timeout only if the inbox is unchanged, because a message that was sent in time may have just
      // arrived.
      if (await scheduler.write(call, () => scheduler.journal.take(name, late, undefined))) record = late
    }
    hasPlace = record === before && refused.size === 0
  }
  return record.end
}

const contentOf = ({ name, data }: Pick<StoredMessage, 'data' | 'name'>): string =>
  JSON.stringify([name, data])

async function take(
  scheduler: StepScheduler,
  call: PendingCall,
  record: StepRecord,
  delivery: Delivery,
  read: Wanted['read'],
  refused: Set<string>,
): Promise<StepRecord | undefined> {
  const { name } = call
  const next = await read(delivery).then(
    (receipt) => asReceived(record, receipt, { endedAt: scheduler.nowMs(), occurredAt: delivery.sentAtMs }),
    async (err: unknown): Promise<StepRecord | undefined> => {
      refused.add(contentOf(delivery))
      if (delivery.replyTo === undefined) scheduler.mailbox.refused(delivery)
      if (typeof delivery.source === 'object' && delivery.source.isRefused) return undefined
      const where = `saga ${scheduler.journal.claimed.saga}/${scheduler.journal.claimed.id}`
      const error = `a message was rejected: ${errorText(err)}`
      logOf(scheduler.context).warn(
        { event: 'message-refused', where, step: name, err },
        `${where}: step ${name}: ${error}`,
      )
      return withRefusal(record, error)
    },
  )
  return next && scheduler.mailbox.take(name, scheduler.timelines.of(call).ranked(call, next), delivery)
}
