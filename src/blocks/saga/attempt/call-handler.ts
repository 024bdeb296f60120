import { errorDetails, errorFromDetails } from '../../../foundation/error-details.ts'
import { DureError } from '../../../foundation/errors.ts'
import { inSpanOf, recordError, type SpanDescriptor } from '../../../tracing/in-span.ts'
import { callAround, type HandlerCall } from '../../core/around.ts'
import { type BlockContext, pause } from '../../core/block-context.ts'
import { claimOf, watchSignal } from '../../core/claim/claim.ts'
import { acceptsReturnAfterAbort } from '../../core/claim/return-after-abort.ts'
import { hasCode } from '../../core/classify-error.ts'
import { errorText } from '../../core/error-text.ts'
import { keyScopes } from '../../core/key-scope.ts'
import { logOf } from '../../core/monitor.ts'
import type { Step, StepOptions } from '../steps.ts'
import type { ClaimedSaga } from '../storage/claimed-saga.ts'
import type { Journal } from '../storage/journal.ts'
import type { Failure } from '../storage/saga-rows.ts'
import type { StepConfirmation } from './step-confirmation.ts'
import type { StepKeys } from './step-keys.ts'

/** The default timeout of one attempt of a step or its compensation. */
export const TIMEOUT_MS = 30_000

interface Call {
  readonly keys: StepKeys
  readonly confirmation: StepConfirmation
  readonly attempt: number
  readonly timeoutMs: number
  /** Aborts the attempt early. The attempt is also aborted when the worker loses its claim on the saga. */
  readonly signal?: AbortSignal | undefined
  readonly span: SpanDescriptor
  /** The span that started the saga, as `traceparent`. */
  readonly trace: string | undefined
}

type Called<Result> = { readonly step: Step } & (
  | { readonly result: Result; readonly hasSeenLoss: boolean }
  | { readonly error: unknown }
)

/** Fails an attempt whose handler has returned although the SQL transaction with its confirmation has not committed. */
export function unlessRolledBack<Result>(
  called: Called<Result>,
  confirmation: StepConfirmation,
  isConfirmed: boolean,
): Called<Result> {
  const error = isConfirmed || 'error' in called ? undefined : confirmation.missedCommit
  return error === undefined ? called : { error, step: called.step }
}

/** Throws the reason of a lost claim if the unconfirmed result of a handler that may have stopped early is discarded. */
export function throwIfDiscarded(
  context: BlockContext,
  claimed: ClaimedSaga,
  step: string,
  called: Called<unknown>,
): void {
  if ('error' in called || !called.hasSeenLoss) return
  const where = `saga ${claimed.saga}/${claimed.id}`
  if (!acceptsReturnAfterAbort(context, claimed, { where, step })) throw claimed.signal.reason
}

/**
 * Replaces each word of a step name that contains a digit with `*`. Steps in a loop usually have an id in their names,
 * and this groups them under one name in spans and warnings.
 */
export const withoutIds = (name: string): string => name.replace(/\S*\d\S*/g, '*')

export const stepSpan = (what: 'step' | 'undo', saga: string, id: string, name: string): SpanDescriptor => ({
  name: `${what} ${saga}/${withoutIds(name)}`,
  attributes: { 'dure.saga.name': saga, 'dure.saga.id': id, 'dure.saga.step': name },
})

export const describeCall = (
  kind: 'step' | 'undo',
  { claimed, run }: Journal,
  step: string,
  attempt: number,
): HandlerCall => ({ kind, name: claimed.saga, id: claimed.id, key: run.group, attempt, step })

/**
 * Gives an `undo` of the application its step's result, and wraps it in `around`. Dure's own compensations, which throw
 * while they wait, stay outside. `read` converts the stored result.
 */
export function wrapUndo(
  { context, journal }: { readonly context: BlockContext; readonly journal: Journal },
  name: string,
  undo: StepOptions['undo'],
  read: (stored: unknown) => unknown,
): StepOptions['undo'] {
  if (typeof undo !== 'function') return undefined
  return async (step) => {
    const end = journal.steps.get(name)?.end
    try {
      Object.assign(step, {
        result: end === undefined || 'failed' in end ? undefined : await read(end.result),
      })
    } catch (cause) {
      // Only a compensation that needs the result fails.
      const get = (): never => {
        throw unreadableResult(name, cause)
      }
      Object.defineProperty(step, 'result', { get })
    }
    return callAround(context, describeCall('undo', journal, name, step.attempt), {
      run: () => undo(step),
      claims: [step],
    })
  }
}

export const unreadableResult = (step: string, cause: unknown): DureError =>
  new DureError('corrupt', `the result of the step ${step} cannot be read: ${errorText(cause)}`, { cause })

/**
 * Runs one attempt of a step's handler or compensation. After a timeout, it waits up to `graceMs` for the handler to
 * return. If a shutdown releases the saga, it returns at once.
 */
export function callHandler<Result>(
  context: BlockContext,
  claimed: ClaimedSaga,
  run: (step: Step) => Result | Promise<Result>,
  call: Call,
): Promise<Called<Result>> {
  return inSpanOf(context, call.trace, call.span, async (span) => {
    span?.setAttribute('dure.attempt', call.attempt)
    const called = await callWithTimeout(context, claimed, run, call)
    // The error is rebuilt from its details, so that a thrown value whose getters throw cannot break the tracer.
    if (span !== undefined && 'error' in called)
      recordError(span, errorFromDetails(errorDetails(called.error)), called.error)
    return called
  })
}

async function callWithTimeout<Result>(
  context: BlockContext,
  claimed: ClaimedSaga,
  run: (step: Step) => Result | Promise<Result>,
  { keys, confirmation, attempt, timeoutMs, signal }: Call,
): Promise<Called<Result>> {
  const { store, runtime } = context
  const { key, undoKey } = keys
  const controller = new AbortController()
  const step: Step = Object.assign(claimOf(store, [claimed.claim], controller.signal, confirmation.create), {
    key,
    undoKey,
    attempt,
  })
  let hasReadSignal = false
  const noticeLoss = (): void => void (claimed.hasSeenLoss ||= hasReadSignal && claimed.signal.aborted)
  watchSignal(step, () => {
    hasReadSignal = true
    noticeLoss()
  })
  const sources = [claimed.signal, ...(signal === undefined ? [] : [signal])]
  let giveUp = (_: unknown): void => {}
  const isReleased = (): boolean => hasCode(claimed.signal.reason, 'closed')
  if (isReleased()) return { error: claimed.signal.reason, step }
  const abort = (): void => {
    // If the worker is shutting down, end the attempt before aborting the handler's signal, so that whatever the
    // handler returns in reaction to the abort is discarded.
    if (isReleased()) giveUp(claimed.signal.reason)
    noticeLoss()
    controller.abort(sources.find(({ aborted }) => aborted)?.reason)
  }
  for (const source of sources) source.addEventListener('abort', abort, { once: true })
  if (sources.some(({ aborted }) => aborted)) abort()
  let end = (): void => {}
  let running: Promise<Result> | undefined
  try {
    const timedOut = new Promise<never>((_, reject) => {
      const timer = runtime.timer(timeoutMs, () => {
        const error = new DureError('timeout', `the step did not end within ${timeoutMs} ms`, {
          outcome: 'unknown',
        })
        controller.abort(error)
        reject(error)
      })
      end = () => timer.cancel()
      giveUp = reject
    })
    running = keyScopes.run(keys, async () => run(step))
    const result = await Promise.race([running, timedOut])
    return { result, step, hasSeenLoss: hasReadSignal && claimed.signal.aborted && !isReleased() }
  } catch (error) {
    keys.warnIfRefusedAsHeader(error)
    if (controller.signal.aborted) await awaitStopped(context, claimed, running)
    return { error, step }
  } finally {
    end()
    confirmation.close()
    for (const source of sources) source.removeEventListener('abort', abort)
  }
}

/** Waits for an aborted handler to return, so that it overlaps neither its retry nor a compensation. */
async function awaitStopped(context: BlockContext, claimed: ClaimedSaga, running: unknown): Promise<void> {
  const returned = new AbortController()
  void Promise.allSettled([running]).then(() => returned.abort())
  const isOver = AbortSignal.any([returned.signal, claimed.signal])
  await pause(context.runtime, claimed.graceMs, isOver)
  if (isOver.aborted) return
  const where = `saga ${claimed.saga}/${claimed.id}`
  logOf(context).warn(
    { event: 'handler-overrun', where },
    `${where}: continues although a handler is still running ${claimed.graceMs} ms after its timeout: make it stop when its signal aborts, or raise graceMs`,
  )
}

interface Retry {
  readonly what: 'step' | 'undo'
  readonly name: string
  readonly attempt: number
  readonly error: unknown
}

/**
 * Logs that a step will be retried, but only for attempts 1, 2, 4, 8 and so on, so that a step that is retried for days
 * stays visible without flooding the log.
 */
export function logRetry(
  context: BlockContext,
  { saga, id }: ClaimedSaga,
  { what, name, attempt, error }: Retry,
): void {
  if (!Number.isInteger(Math.log2(attempt))) return
  const where = `saga ${saga}/${id}`
  logOf(context).warn(
    { event: `${what}-retrying`, where, step: name, attempt, err: error },
    `${where}: attempt ${attempt} of the ${what === 'undo' ? 'compensation of' : 'step'} ${name} failed, retrying with backoff: ${errorText(error)}`,
  )
}

export function logAfterConfirmation(
  context: BlockContext,
  { saga, id }: ClaimedSaga,
  step: string,
  err: unknown,
): void {
  const where = `saga ${saga}/${id}`
  logOf(context).warn(
    { event: 'handler-error', where, step, err },
    `${where}: the step ${step} is confirmed and will not be retried, but its handler failed: ${errorText(err)}`,
  )
}

/** Converts any thrown value to a stored failure. */
export function failureOf({ runtime }: BlockContext, error: unknown): Failure {
  const details = errorDetails(error, runtime)
  const { name, code, stack } = details
  return { message: errorText(error), ...(stack !== undefined && { name, ...(code && { code }) }), details }
}
