import { DureError } from '../../foundation/errors.ts'
import { described } from '../../foundation/text/described.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { unwatchedSignal } from './claim/claim.ts'
import { errorText } from './error-text.ts'
import { logOf, type Monitored } from './monitor.ts'

/** One call of a handler, as `around` sees it. */
export interface HandlerCall {
  readonly kind: 'job' | 'event' | 'schedule' | 'step' | 'undo' | 'projection'
  /** The name of the queue, topic, schedule, saga or projection. */
  readonly name: string
  /** The id of the job, event or run. A batch has the id of its first job. */
  readonly id: string
  /** The key of the job, event or saga run, if it has one. */
  readonly key: string | undefined
  /** The number of the attempt, starting at 1. */
  readonly attempt: number
  /** The name of the job, if it has one. A batch has none. */
  readonly jobName?: string
  /** The name of the step, for `step` and `undo`. */
  readonly step?: string
  /** The consumer group, for `event`. */
  readonly group?: string
  /** The ids of all jobs, for a batch. */
  readonly ids?: readonly string[]
}

/**
 * Wraps every call of a handler, for example to report errors or to set a tenant.
 *
 * ```ts
 * await open({ engine, around: ({ key }, next) => tenant.run(key, next) })
 * ```
 *
 * Call `next` once: it runs the handler and settles like it, but resolves after a snooze. The attempt succeeds only if
 * the handler and `around` both succeed. `around` can replace neither the handler's result nor its error.
 */
export type Around = (call: HandlerCall, next: () => Promise<unknown>) => unknown

export function checkAround(around: unknown): void {
  if (around === undefined || typeof around === 'function') return
  refuseArgument(`around is ${described(around)}`, 'pass a function, such as (call, next) => next()')
}

interface Handler<Result> {
  /** If this serializes the application's result, it passes the original to `expose`, for `next` to resolve to. */
  readonly run: (expose?: (value: unknown) => void) => Result | Promise<Result>
  /** The handler does not start if one of these was aborted while `around` delayed it. */
  readonly claims?: readonly { readonly signal: AbortSignal }[]
  readonly isSnooze?: (error: unknown) => boolean
}

/** Runs a handler of the application inside its `around`, if it has one. */
export const callAround = <Result>(
  context: Monitored & { readonly around?: Around | undefined },
  call: HandlerCall,
  handler: Handler<Result>,
): Result | Promise<Result> =>
  context.around === undefined ? handler.run() : runWrapped(context, context.around, call, handler)

async function runWrapped<Result>(
  context: Monitored,
  around: Around,
  call: HandlerCall,
  { run, claims = [], isSnooze }: Handler<Result>,
): Promise<Result> {
  const where = `${call.kind} ${call.name}`
  let running: Promise<Result> | undefined
  let exposed: { readonly value: unknown } | undefined
  let failure: { readonly error: unknown } | undefined
  let hasReturned = false
  const start = async (): Promise<Result> => {
    for (const claim of claims) unwatchedSignal(claim).throwIfAborted()
    return run((value) => (exposed = { value }))
  }
  const next = async (): Promise<unknown> => {
    if (hasReturned || running !== undefined) {
      failure ??= { error: misuse(hasReturned ? 'called next after it had returned' : 'called next twice') }
      throw failure.error
    }
    try {
      const result = await (running = start())
      return exposed === undefined ? result : exposed.value
    } catch (error) {
      if (isSnooze?.(error)) return undefined
      throw error
    }
  }
  try {
    await around(call, () => {
      const settled = next()
      // `around` may ignore this promise. Its error fails the attempt below.
      settled.catch(() => undefined)
      return settled
    })
  } catch (error) {
    failure = { error }
  }
  hasReturned = true
  if (running === undefined) throw failure ? failure.error : misuse('returned without calling next')
  const result = await running.catch((error: unknown) => {
    if (failure !== undefined && failure.error !== error)
      logOf(context).error(
        { event: 'hook-failed', where, err: failure.error },
        `${where}: around threw: ${errorText(failure.error)}`,
      )
    throw error
  })
  if (failure !== undefined) throw failure.error
  return result
}

const misuse = (what: string): DureError =>
  new DureError('invalid', `around ${what}: call next exactly once, and return or await its promise`)
