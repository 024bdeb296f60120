/**
 * One attempt of a step's handler, in the order in which it happens. The helpers are synchronous on purpose: another
 * `await` on this path would change the order in which parallel steps end.
 */

import { unreachable } from '../../../foundation/assert.ts'
import { DureError } from '../../../foundation/errors.ts'
import { type HandlerWrites, lostWritesError } from '../../../ports/key-value/handler-writes.ts'
import { callAround } from '../../core/around.ts'
import { unwatchedSignal } from '../../core/claim/claim.ts'
import { type FailureAction, FailurePolicy } from '../../core/failure-policy.ts'
import { logOf } from '../../core/monitor.ts'
import { awaitTurn } from '../../queue/claim/suspects.ts'
import {
  callHandler,
  describeCall,
  describeHandler,
  failureOf,
  healthIdOf,
  logAfterConfirmation,
  reportRetry,
  stepSpan,
} from '../attempt/call-handler.ts'
import { StepConfirmation } from '../attempt/step-confirmation.ts'
import { StepKeys } from '../attempt/step-keys.ts'
import { decode, warnIfTypeChanges, whenReturned } from '../attempt/step-result.ts'
import { hasLost, type PendingCall } from '../execution/call-frame.ts'
import { LOCKED_WAIT_MS_MAX } from '../execution/in-flight.ts'
import type { StepScheduler } from '../execution/step-scheduler.ts'
import type { Step, StepOptions } from '../steps.ts'
import { type ClaimedSaga, LOSS_CAUSES } from '../storage/claimed-saga.ts'
import { upgradeRetrying } from '../storage/decode-rows.ts'
import { keptOf } from '../storage/derived-ids.ts'
import { encodeResult } from '../storage/journal.ts'
import type { Failure, StepEnd, StepRecord } from '../storage/saga-rows.ts'
import {
  asAttempted,
  asAttempting,
  asBackingOff,
  asConfirmed,
  asConfirmedInTransaction,
  asCutShort,
  asFailed,
  asReturned,
  asUnranked,
  withKeyUsedAt,
} from '../storage/step-transitions.ts'

interface AttemptOptions {
  readonly run: (step: Step) => unknown
  readonly options: StepOptions
  /** Whether `run` is Dure's own code, which `around` does not wrap. */
  readonly isInternal: boolean
  /** Whether the journal shows that no attempt has begun before this one. */
  readonly isFirst: boolean
}

interface Attempt extends AttemptOptions {
  readonly scheduler: StepScheduler
  readonly call: PendingCall
  readonly record: StepRecord
  readonly keys: StepKeys
  /** The number of the attempt, starting at 1. */
  readonly number: number
  readonly startedAtMs: number
  /** Whether the default timeout has aborted the handler's signal. */
  isOverdue?: boolean
  /** The run, for log entries. */
  readonly where: string
  /** Whether the attempt stands for one that began and has no stored outcome. */
  readonly wasLost: boolean
  /** Whether `attempts` can run out, so that every start must be counted. */
  readonly isLimited: boolean
  /** Set once the handler has ended without a confirmation. Its outcome stands only if a failover has lost none of `writes`. */
  unconfirmed?: { readonly step: Step; readonly writes: HandlerWrites | undefined }
}

/** What a handler returned, as the journal stores it, or the error that prevents storing it. */
type Returned = { readonly result?: unknown } | { readonly unstorable: unknown }

/** Runs one attempt, stores its outcome, and returns the step's record. An interrupted attempt leaves it unchanged. */
export async function attemptAndStore(
  scheduler: StepScheduler,
  call: PendingCall,
  before: StepRecord,
  given: AttemptOptions,
): Promise<StepRecord> {
  const { context, journal } = scheduler
  const { claimed } = journal
  const { name, frame } = call
  const { attempts = Infinity } = given.options
  const timeline = scheduler.timelines.of(call)
  const { lagMs } = scheduler.lagOf(call)
  // Recording the start of an attempt costs a commit. Without `attempts` it is done only after a lost claim, and only a
  // further lost claim counts as a failure. With `attempts`, so does a shutdown that has not waited for the handler.
  const isLimited = attempts < Number.MAX_SAFE_INTEGER
  const isSuspect = claimed.isRecovered || before.isAttempting !== undefined
  const wasLost = (claimed.isRecovered || isLimited) && before.isAttempting === true
  const attempt: Attempt = {
    ...given,
    ...(wasLost && { run: () => throwLost(claimed), isInternal: true }),
    scheduler,
    call,
    record: asAttempted(before, { lagMs, isSuspect }),
    keys: new StepKeys(context, journal, name, 'step'),
    number: (before.failures ?? 0) + 1,
    startedAtMs: scheduler.nowMs(),
    where: `saga ${claimed.saga}/${claimed.id}`,
    wasLost,
    isLimited,
  }
  call.isRunning = true
  try {
    using _tie = frame.lock && claimed.tieToLock(frame.lock.claim!.signal)
    // Another crash would fail this step, so it runs apart from other suspects. After two, the whole saga does.
    const isAtRisk =
      claimed.losses === 1 && !wasLost && frame.handler === undefined && attempt.number >= attempts
    using _turn = isAtRisk ? await awaitTurn(context.runtime, claimed, claimed.signal) : undefined
    if ((isSuspect || isLimited) && !wasLost)
      await scheduler.write(call, () => journal.write(name, asAttempting(before)))
    const attempted = await timeline.whileRunning(lagMs ?? 0, () => attemptStep(attempt))
    if (attempted === undefined) {
      scheduler.aborted.set(name, withKeyUsedAt(before, attempt.keys.usedAtMs()))
      scheduler.hasAbortedLimitedStep ||= attempts < Infinity
      return before
    }
    scheduler.hasAbortedLimitedStep ||= attempted.isCutShort === true && attempts < Infinity
    const placed = (record: StepRecord): StepRecord =>
      record.end === undefined || timeline.isNext(call, record)
        ? timeline.ranked(call, record, { isHandler: true })
        : asUnranked(record)
    const { unconfirmed } = attempt
    let next = placed(attempted)
    try {
      await timeline.whileWriting(() => journal.write(name, next, [], unconfirmed?.writes))
    } catch (error) {
      if (!unconfirmed?.writes?.isLost) throw error
      timeline.withdraw(call)
      next = placed(await afterLoss(attempt, unconfirmed.step))
      await timeline.whileWriting(() => journal.write(name, next))
    }
    if (attempt.number > 1 && (next.end || next.isSnoozed)) claimed.health.ended(healthIdOf(claimed, name))
    if (scheduler.mode.kind === 'stepwise') scheduler.inFlight.stop()
    return next
  } finally {
    call.isRunning = false
    scheduler.calls.locks.releaseAbandoned()
  }
}

function throwLost({ isRecovered }: ClaimedSaga): never {
  const message = isRecovered
    ? `its worker lost the claim during the attempt. ${LOSS_CAUSES}`
    : 'the attempt was interrupted, for example by a shutdown, and may have had its effect'
  throw new DureError('lease-lost', message, { outcome: 'unknown' })
}

/** Calls the handler, and returns the record of its outcome. Returns undefined if the attempt was interrupted, and so does not count. */
async function attemptStep(attempt: Attempt): Promise<StepRecord | undefined> {
  const { scheduler, call, record, keys, options, where } = attempt
  const { context, journal } = scheduler
  const { claimed } = journal
  const { name } = call
  const { signal } = scheduler.inFlight
  const kept = keptOf(journal, 'ends', name)
  if (kept !== undefined) return asConfirmed(record, { end: kept, endedAt: scheduler.nowMs() })
  const confirmation = new StepConfirmation(journal, name, (result) => {
    const end = { result: encodeResult(result, `the result of the step ${name}`) }
    return asConfirmedInTransaction(record, { end, endedAt: scheduler.nowMs() })
  })
  const { step, handler, ending } = await callHandler(context, claimed, handlerOf(attempt), {
    keys,
    confirmation,
    attempt: attempt.number,
    work: describeHandler('step', `${name} of the run ${claimed.id}`),
    timeoutMs: options.timeoutMs,
    signal,
    stopsFor: (reason) => record.earlier === undefined || stopsRepetition(attempt, reason),
    outer: call.frame.handler?.signal,
    span: stepSpan('step', claimed.saga, claimed.id, name),
    trace: journal.run.trace,
  })
  attempt.isOverdue = handler.isOverdue
  let confirmed: StepEnd | undefined
  // The fence precedes the write of the outcome, so it must not erase the start of the attempt.
  const open = attempt.isLimited ? asAttempting(record) : record
  const lookUp = async (): Promise<true | undefined> =>
    (confirmed = (await confirmation.fence(open)).end) && true
  const outcome = await handler.conclude(ending, lookUp, confirmation.isRequested)
  const { writes } = handler
  if (outcome.kind === 'finished' || outcome.kind === 'failed') {
    if (writes?.isLost) return afterLoss(attempt, step)
    attempt.unconfirmed = { step, writes }
  }
  switch (outcome.kind) {
    case 'finished': {
      const next = afterReturn(attempt, outcome.result, confirmed)
      // A retry of the run does not return to a branch that has lost its race.
      if (!handler.hasEndedAfterAbort || hasLost(call.frame.branch)) return next
      if (options.attempts !== 1) return withKeyUsedAt(asCutShort(next), keys.usedAtMs())
      logOf(context).warn(
        { event: 'returned-after-abort', where, step: name },
        `${where}: the step ${name} returned after its signal had aborted. With attempts: 1 it is never repeated, so its result stands. To stop early, call signal.throwIfAborted()`,
      )
      return next
    }
    case 'confirmed':
      if ('result' in ending) return afterReturn(attempt, ending.result, confirmed)
      logAfterConfirmation(context, claimed, name, ending.error)
      return asConfirmed(record, { end: confirmed!, endedAt: scheduler.nowMs() })
    case 'failed': {
      claimed.signal.throwIfAborted()
      if (signal.aborted) return undefined
      const policy = new FailurePolicy(context, { kind: 'step', where }, options)
      const requested = await policy.requestedAction(outcome.error, step)
      return afterFailure(attempt, outcome.error, policy, requested)
    }
    case 'stopped-early':
      handler.logStoppedEarly(`the step ${name}`, { step: name })
      throw claimed.signal.reason
    case 'cancelled':
    case 'released':
      throw outcome.error
    default:
      return unreachable(outcome)
  }
}

/**
 * Whether the repetition of a step that was cut short is aborted too. No failure aborts it, or each retry of a long outage
 * would repeat it. Nor does a cancellation that will call its undo, which cannot choose between two partial results.
 */
const stopsRepetition = ({ scheduler, record }: Attempt, reason: unknown): boolean =>
  reason === (record.undo === undefined ? scheduler.cancellation : scheduler.journal.stopSignal.reason)

/** Wraps the application's handler in `around`, and in an async context in which the steps that it calls count as nested. */
function handlerOf(attempt: Attempt): (step: Step) => Promise<Returned> {
  const { scheduler, call, run, isInternal } = attempt
  const { context, journal, calls } = scheduler
  const { claimed } = journal
  return (step) => {
    const handle = (expose?: (value: unknown) => void): Returned | Promise<Returned> =>
      whenReturned(run(step), (value) => {
        expose?.(value)
        return encode(attempt, value)
      })
    const wrapped = (): Returned | Promise<Returned> =>
      callAround(context, describeCall('step', journal, call.name, attempt.number), {
        run: handle,
        claims: [step],
      })
    const handler = { step: call.name, isCompensation: false, signal: unwatchedSignal(step), claimed }
    claimed.handlers.add(handler)
    return calls
      .runHandler(handler, isInternal ? handle : wrapped)
      .finally(() => claimed.handlers.delete(handler))
  }
}

async function encode({ scheduler, call, options }: Attempt, returned: unknown): Promise<Returned> {
  const { context, journal } = scheduler
  try {
    const result = encodeResult(returned, `the result of the step ${call.name}`)
    const decoded = options.schema === undefined ? result : await decode(result, options.schema)
    warnIfTypeChanges(context, { saga: journal.claimed.saga, step: call.name, returned, decoded })
    return result === undefined ? {} : { result }
  } catch (unstorable) {
    return { unstorable }
  }
}

/** A value that cannot be stored fails the step without a retry. The handler may have had its effect, so the step is still compensated. */
function afterReturn(attempt: Attempt, returned: Returned, confirmed: StepEnd | undefined): StepRecord {
  const { scheduler, call, record, keys, where } = attempt
  const isLate = confirmed && !('result' in confirmed) && ('unstorable' in returned || 'result' in returned)
  if (isLate)
    logOf(scheduler.context).warnOnce(
      { event: 'result-not-confirmed', where, step: call.name },
      `${where}: the step ${call.name} returned a result after tx.confirm(step), and a crash between the two would lose it: use tx.confirm(step, { result })`,
      `result-not-confirmed saga ${scheduler.journal.claimed.saga}`,
    )
  let end: StepEnd
  if ('unstorable' in returned) end = confirmed ?? { failed: logFailure(attempt, returned.unstorable) }
  else end = isLate ? returned : (confirmed ?? returned)
  const next = asReturned(record, {
    end,
    endedAt: scheduler.nowMs(),
    keyUses: attempt.isFirst ? keys.uses : undefined,
    hasConfirmation: confirmed && true,
    isOnce: attempt.options.attempts === 1 || undefined,
  })
  return 'failed' in end ? withKeyUsedAt(next, keys.usedAtMs()) : next
}

/** Fails an attempt whose writes a failover has lost, whatever its handler has returned or thrown. */
async function afterLoss(attempt: Attempt, step: Step): Promise<StepRecord> {
  const { scheduler, where, options } = attempt
  const error = lostWritesError()
  const policy = new FailurePolicy(scheduler.context, { kind: 'step', where }, options)
  return afterFailure(attempt, error, policy, await policy.requestedAction(error, step))
}

/** Decides between a retry and a permanent failure. `requested` is what the step's `onError` has asked for. */
function afterFailure(
  attempt: Attempt,
  error: unknown,
  policy: FailurePolicy<Step>,
  requested: FailureAction,
): StepRecord {
  const { scheduler, call, record, keys, options, number, startedAtMs } = attempt
  const { context, journal } = scheduler
  const listedAs = scheduler.undoOn.match(error, journal.steps)
  const { retriedAt } = journal.run
  const stored = upgradeRetrying(journal.run, record)
  const before = stored?.retriedAt === retriedAt ? stored : undefined
  const crashes = (before?.crashes ?? 0) + Number(attempt.wasLost)
  // Without `attempts`, the first crash is not among them, because the start of its attempt was not recorded.
  const isCrashLoop = attempt.wasLost && crashes + Number(!attempt.isLimited) >= policy.crashesMax
  const action = isCrashLoop || (listedAs !== undefined && requested === 'retry') ? 'fail' : requested
  const counts = { counted: number, failedAt: before?.sinceMs, hangs: before?.hangs }
  const dueAtMs = record.untilMs ?? startedAtMs
  const decision = policy.decide(action, policy.afterWait(counts, dueAtMs, startedAtMs), attempt)
  const { counted: failures, failedAt, hangs } = decision.counts
  const counted = { keyUsedAt: keys.usedAtMs(), failures }
  if (decision.action !== 'retry')
    return asFailed(record, { ...counted, failure: logFailure(attempt, error, listedAs) }, scheduler.nowMs())
  const isCapped = call.frame.lock !== undefined && action === 'retry' && options.backoffMs === undefined
  const delayMs = isCapped ? Math.min(decision.delayMs, LOCKED_WAIT_MS_MAX) : decision.delayMs
  const isTimed = policy.retryForMs < Infinity && failedAt !== undefined
  const retrying = isTimed ? { sinceMs: failedAt, retriedAt, crashes, hangs } : undefined
  const { isSnoozed } = decision
  if (!isSnoozed) {
    const times = { delayMs, failedAt: retrying?.sinceMs ?? record.beganAt }
    reportRetry(journal.claimed, { what: 'step', name: call.name, attempt: number, error, ...times })
  }
  const failed = { ...counted, failure: failureOf(context, error) }
  return asBackingOff(record, failed, {
    untilMs: Math.ceil(scheduler.nowMs() + delayMs),
    retrying,
    isSnoozed,
  })
}

/** Logs a permanent failure, and returns it as it is stored. */
function logFailure(
  { scheduler: { context }, call, number, where }: Attempt,
  err: unknown,
  listedAs?: string,
): Failure {
  const failure = { ...failureOf(context, err), listedAs }
  logOf(context).warn(
    { event: 'step-failed', where, step: call.name, attempt: number, err },
    `${where}: the step ${call.name} failed permanently on attempt ${number}: ${failure.message}`,
  )
  return failure
}
