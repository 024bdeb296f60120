import { participantOf } from '../../transaction/participant.ts'
import { compensateChild } from '../attempt/compensate-child.ts'
import { findChild, hasChildEnded, parentOf } from '../attempt/find-child.ts'
import { resultOf } from '../attempt/step-result.ts'
import type { PendingCall } from '../execution/call-frame.ts'
import { never } from '../execution/in-flight.ts'
import type { StepScheduler } from '../execution/step-scheduler.ts'
import type { SagaHandle } from '../start.ts'
import { newSaga, type SagaType, startOf, startSaga } from '../start.ts'
import type { ChildOptions } from '../steps.ts'
import { childId, keptOf } from '../storage/derived-ids.ts'
import { endMessage, isEndReference } from '../storage/inbox.ts'
import { NEVER, readEnd, rowKey, type StepEnd, type StepRecord } from '../storage/saga-rows.ts'
import { withChild } from '../storage/step-transitions.ts'
import { abandon, isAbandoned, recordedResult } from './abandon.ts'
import { failIfKindChanged } from './changed-kind.ts'
import { checkChild, compensationOf, failIfRefused } from './check-steps.ts'
import { expectReplies, keptInboxFor, releaseKeptMessages, withFirstInbox } from './kept-messages.ts'
import { awaitMessage } from './receive-step.ts'

/** Implements `steps.call`: starts a child saga, and waits for the message that reports its end. */
export function callChild<Input, Result>(
  scheduler: StepScheduler,
  name: string,
  saga: unknown,
  input: Input,
  options: ChildOptions = {},
): Promise<Result> {
  return scheduler.track(name, async (call) => {
    if (!scheduler.journal.steps.has(name) && failIfRefused(scheduler, call, () => checkChild(options)))
      return never()
    call.ifAbandoned = options?.ifAbandoned
    const kind = participantOf(saga, 'saga', 'steps.call') as SagaHandle
    // New code may call another saga under this step's name, so the journal says which child to compensate.
    const existing = scheduler.register(
      call,
      compensationOf({
        undo: () =>
          compensateChild(scheduler.context, scheduler.journal, {
            saga: scheduler.journal.steps.get(name)?.child?.saga ?? kind.name,
            step: name,
          }),
      }),
    )
    if (existing !== undefined && failIfKindChanged(scheduler, name, existing, 'single')) return never()
    if (existing?.end !== undefined) return recordedResult<Result>(scheduler, call, existing)
    // A replay completes an abandonment that a crash has interrupted.
    if (existing !== undefined && isAbandoned(call))
      await scheduler.write(call, () => abandon(scheduler, call))
    const record = await startChild(scheduler, call, existing, kind, input)
    if (!scheduler.isDryRun && keptInboxFor(scheduler.journal, name) !== undefined)
      await scheduler.write(call, () => releaseKeptMessages(scheduler.journal, name))
    const end = await awaitMessage(scheduler, call, record, {
      names: [endMessage(name)],
      read: async ({ data }) => ({
        end: isEndReference(data)
          ? await readChildEnd(scheduler, record.child!.saga, record.child!.id)
          : (data as StepEnd),
      }),
    })
    return resultOf<Result>(name, end)
  })
}

async function startChild(
  scheduler: StepScheduler,
  call: PendingCall,
  existing: StepRecord | undefined,
  kind: SagaType,
  input: unknown,
): Promise<StepRecord> {
  const { journal } = scheduler
  const { name: step } = call
  const fields = { undo: 'asked' as const, untilMs: NEVER, ...(!existing && scheduler.lagOf(call)) }
  const parent = parentOf(journal, step)
  // A key function decides alone, because it may return undefined to exempt a run from the `perKey` limits.
  const inheritedKey = () => (kind.keys.key === undefined ? keyForChild(scheduler, call) : undefined)
  const earlierChild = keptOf(journal, 'children', step)
  const keptKeys = earlierChild?.saga === kind.name ? earlierChild.kept : undefined
  const creating = Promise.allSettled([
    newSaga(kind, {
      id: childId(parent),
      input,
      parent,
      inheritedKey,
      staysKeyless: keepsSlot(scheduler, call) || journal.run.staysKeyless === true,
      undoOn: scheduler.undoOn.names,
      keptKeys,
    }),
  ])
  if (scheduler.isReplayOnly) return never()
  if (scheduler.isDryRun) return scheduler.begin(call, existing, fields)
  const request = <Value>(send: () => Promise<Value>): Promise<Value> =>
    scheduler.write(call, () => journal.withRetries(send))
  const [created] = await scheduler.write(call, () => creating)
  const find = () => request(() => findChild(kind.context.store, journal, { saga: kind.name, step }))
  const earlier = existing?.child
  if (earlier !== undefined && earlier.saga !== kind.name) {
    const { exists } = await request(() =>
      findChild(kind.context.store, journal, { saga: earlier.saga, step }),
    )
    if (exists || hasChildEnded(journal, step)) return scheduler.begin(call, existing, fields)
    await scheduler.write(call, () =>
      journal.write(step, withChild(existing!, { ...earlier, saga: kind.name })),
    )
  }
  let record = existing
  for (let found = existing && (await find()); ; found = await find()) {
    const child = { saga: kind.name, id: found?.id ?? childId(parent) }
    const hasStarted = found !== undefined && (found.exists || hasChildEnded(journal, step))
    if (hasStarted) return withChild(await scheduler.begin(call, record, fields), child)
    if (created.status === 'rejected') throw created.reason
    const ifAbandoned = call.ifAbandoned ?? 'cancel'
    record = withChild(await scheduler.begin(call, record, { ...fields, child, ifAbandoned }), child)
    const kept = keptInboxFor(journal, step)
    const { run, input: encoded } = created.value
    const start = withFirstInbox(startOf(kind.name, child.id, run, encoded), kind.name, kept)
    if (kept) await request(() => expectReplies(kind.context, journal, { saga: kind.name, start, kept }))
    const isTaken = await request(() => startSaga(kind, start, { holding: journal.claimed.claim }))
    if (isTaken) continue
    // The branch may have lost while the child was being started.
    if (isAbandoned(call)) await scheduler.write(call, () => abandon(scheduler, call))
    return record
  }
}

/**
 * A parent frees its slot in a `perKey` limit when it is suspended. Inside a handler it cannot be, and a descendant
 * with the same saga and key would wait for that slot forever.
 */
function keepsSlot({ journal }: StepScheduler, { frame }: PendingCall): boolean {
  return journal.claimed.isLimited && frame.handler !== undefined
}

function keyForChild(scheduler: StepScheduler, call: PendingCall): string | undefined {
  const { journal, calls } = scheduler
  const { name } = call
  if (!keepsSlot(scheduler, call)) return journal.run.group
  calls.warnOnce(
    'key-not-inherited',
    name,
    `the child of the step ${name} does not inherit the run's key, because the run keeps its perKey slot inside another step: call the child outside of it, or give the child's saga a key function`,
  )
  return undefined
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
