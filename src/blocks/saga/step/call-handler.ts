import { errorDetails, errorFromDetails } from '../../../foundation/error-details.ts'
import { DureError } from '../../../foundation/errors.ts'
import { inSpanOf, recordError, type SpanDescriptor } from '../../../tracing/in-span.ts'
import type { BlockContext } from '../../core/block-context.ts'
import { claimOf } from '../../core/claim/claim.ts'
import { hasCode } from '../../core/classify-error.ts'
import { errorText } from '../../core/error-text.ts'
import { logOf } from '../../core/monitor.ts'
import type { Step } from '../steps.ts'
import type { ClaimedSaga } from '../storage/journal.ts'
import type { Failure } from '../storage/saga-rows.ts'

/** The default timeout of one attempt of a step or its compensation. */
export const TIMEOUT_MS = 30_000

interface Call {
  readonly key: string
  readonly attempt: number
  readonly timeoutMs: number
  /** Aborts the attempt early. The attempt is also aborted when the worker loses its claim on the saga. */
  readonly signal?: AbortSignal | undefined
  readonly span: SpanDescriptor
  /** The span that started the saga, as `traceparent`. */
  readonly trace: string | undefined
}

type Called<Result> = { readonly result: Result } | { readonly error: unknown; readonly step: Step }

/**
 * Replaces each word of a step name that contains a digit with `*`. Steps in a loop usually have an id in their names,
 * and this groups them under one name in spans and warnings.
 */
export const withoutIds = (name: string): string => name.replace(/\S*\d\S*/g, '*')

export const stepSpan = (what: 'step' | 'undo', saga: string, id: string, name: string): SpanDescriptor => ({
  name: `${what} ${saga}/${withoutIds(name)}`,
  attributes: { 'dure.saga.name': saga, 'dure.saga.id': id, 'dure.saga.step': name },
})

/**
 * Runs one attempt of a step's handler or compensation. If the attempt times out or a shutdown releases the saga, this
 * returns at once, even if the handler ignores its abort signal.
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
      recordError(span, errorFromDetails(errorDetails(called.error)))
    return called
  })
}

async function callWithTimeout<Result>(
  { store, runtime }: BlockContext,
  claimed: ClaimedSaga,
  run: (step: Step) => Result | Promise<Result>,
  { key, attempt, timeoutMs, signal }: Call,
): Promise<Called<Result>> {
  const controller = new AbortController()
  const step: Step = Object.assign(claimOf(store, [claimed.claim], controller.signal), { key, attempt })
  const sources = [claimed.signal, ...(signal === undefined ? [] : [signal])]
  let giveUp = (_: unknown): void => {}
  const isReleased = (): boolean => hasCode(claimed.signal.reason, 'closed')
  if (isReleased()) return { error: claimed.signal.reason, step }
  const abort = (): void => {
    // If the worker is shutting down, end the attempt before aborting the handler's signal, so that whatever the
    // handler returns in reaction to the abort is discarded.
    if (isReleased()) giveUp(claimed.signal.reason)
    controller.abort(sources.find(({ aborted }) => aborted)?.reason)
  }
  for (const source of sources) source.addEventListener('abort', abort, { once: true })
  if (sources.some(({ aborted }) => aborted)) abort()
  let end = (): void => {}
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
    return { result: await Promise.race([(async () => run(step))(), timedOut]) }
  } catch (error) {
    return { error, step }
  } finally {
    end()
    for (const source of sources) source.removeEventListener('abort', abort)
  }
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

/** Converts any thrown value to a stored failure. */
export function failureOf({ runtime }: BlockContext, error: unknown): Failure {
  const details = errorDetails(error, runtime)
  const { name, code, stack } = details
  return { message: errorText(error), ...(stack !== undefined && { name, ...(code && { code }) }), details }
}
