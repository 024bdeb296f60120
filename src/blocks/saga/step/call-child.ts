import { participantOf } from '../../transaction/participant.ts'
import type { PendingCall } from '../execution/call-frame.ts'
import { never } from '../execution/in-flight.ts'
import type { StepScheduler } from '../execution/step-scheduler.ts'
import { SagaRun } from '../saga-run.ts'
import type { SagaHandle } from '../start.ts'
import { newSaga, type SagaType, startSaga } from '../start.ts'
import { endMessage, isEndReference } from '../storage/inbox.ts'
import {
  childId,
  NEVER,
  type Parent,
  readEnd,
  rowKey,
  type StepEnd,
  type StepRecord,
} from '../storage/saga-rows.ts'
import { compensationOf } from './check-steps.ts'
import { compensateChild } from './compensate-child.ts'
import { awaitMessage } from './receive-step.ts'
import { resultOf } from './step-result.ts'

/** Implements `steps.call`: starts a child saga, and waits for the message that reports its end. */
export function callChild<Input, Result>(
  scheduler: StepScheduler,
  name: string,
  saga: unknown,
  input: Input,
): Promise<Result> {
  return scheduler.track(name, async (call) => {
    const kind = participantOf(saga, 'saga', 'steps.call') as SagaHandle
    const child = new SagaRun(scheduler.context, kind.name, childId(parentOf(scheduler, name)), true)
    const existing = scheduler.register(
      call,
      compensationOf({ undo: () => compensateChild(scheduler.context, kind.name, child) }),
    )
    if (existing?.end !== undefined) return scheduler.result<Result>(call, existing)
    const record = await startChild(scheduler, call, existing, kind, input)
    const end = await awaitMessage(scheduler, call, record, endMessage(name), async ({ data }) => ({
      end: isEndReference(data) ? await readChildEnd(scheduler, kind.name, child.id) : (data as StepEnd),
    }))
    return resultOf<Result>(name, end)
  })
}

function parentOf({ journal }: StepScheduler, step: string): Parent {
  const { saga, id } = journal.claimed
  return { saga, id, step, generation: journal.run.generation }
}

async function startChild(
  scheduler: StepScheduler,
  call: PendingCall,
  existing: StepRecord | undefined,
  kind: SagaType,
  input: unknown,
): Promise<StepRecord> {
  const { claim } = scheduler.journal.claimed
  const parent = parentOf(scheduler, call.name)
  const child = { id: childId(parent), input, parent }
  const fields = { undo: 'asked' as const, untilMs: NEVER, ...(!existing && scheduler.lagOf(call)) }
  const creating = Promise.allSettled([newSaga(kind, child)])
  if (scheduler.isReplayOnly) return never()
  const [[created], hasStarted] = await scheduler.write(async () => {
    const read = () => kind.context.store.get(rowKey(kind.name, 'run', child.id))
    const hasEnded = scheduler.mailbox.next(endMessage(call.name)) !== undefined
    return [
      await creating,
      existing !== undefined && (hasEnded || (await scheduler.journal.withRetries(read)).exists),
    ] as const
  })
  if (hasStarted) return scheduler.begin(call, existing, fields)
  if (created.status === 'rejected') throw created.reason
  const record = await scheduler.begin(call, existing, fields)
  await scheduler.write(() =>
    scheduler.journal.withRetries(() => startSaga(kind.context, created.value, { holding: claim })),
  )
  return record
}

function readChildEnd(scheduler: StepScheduler, saga: string, id: string): Promise<StepEnd> {
  return scheduler.inFlight.track(async () => {
    const stored = await scheduler.journal.withRetries(() =>
      scheduler.context.store.get(rowKey(saga, 'end', id)),
    )
    const name = `${saga}/${id}`
    return stored.exists ? readEnd(stored, name) : { failed: { message: `the saga ${name} was removed` } }
  })
}
