import type { BlockContext } from '../../core/block-context.ts'
import { retryDelayMs, SAGA_STUCK_AFTER_MS } from '../../core/failure-policy.ts'
import { callStep, failureOf, logRetry, stepSpan } from './call-handler.ts'
import { ChildNotUndone } from './child-saga.ts'
import type { Journal } from '../storage/journal.ts'
import { type StepNote, stepKey } from '../storage/saga-rows.ts'
import type { Step } from '../steps.ts'

export interface Compensation {
  readonly run: (step: Step) => unknown
  readonly timeoutMs: number
}

export type Undone =
  | { readonly kind: 'undone' }
  | { readonly kind: 'waits'; readonly untilMs: number; readonly for: readonly string[] }
  | { readonly kind: 'stuck'; readonly step: string; readonly reason: string; readonly error?: unknown }

/** What has to be undone yet, in this order. */
export const stepsToUndo = (journal: Journal): readonly (readonly [string, StepNote])[] =>
  [...journal.steps]
    .filter(([, { undo }]) => undo === 'asked')
    .sort(([, left], [, right]) => right.order - left.order)

/** Undoes the steps, the last one first. Nothing cancels it but the loss of the saga. */
export async function undoSteps(
  context: BlockContext,
  journal: Journal,
  undos: ReadonlyMap<string, Compensation | undefined>,
): Promise<Undone> {
  const { saga, id } = journal.held
  const nowMs = (): number => context.runtime.clock.wallMs()
  for (const [name, note] of stepsToUndo(journal)) {
    const undo = undos.get(name)
    if (undo === undefined) return { kind: 'stuck', step: name, reason: missing(name, note) }
    const { sinceMs: firstMs, count } = note.undoFailures ?? { sinceMs: nowMs(), count: 0 }
    const sinceMs = Math.max(firstMs, journal.run.retriedAt ?? 0)
    const call = {
      ...{ key: stepKey(saga, id, name), attempt: count + 1, timeoutMs: undo.timeoutMs },
      ...{ span: stepSpan('undo', saga, id, name), trace: journal.run.trace },
    }
    const called = await callStep(context, journal.held, undo.run, call)
    if ('result' in called) {
      await journal.write(name, { ...note, undo: 'done' })
      continue
    }
    journal.held.signal.throwIfAborted()
    const { message: error, details: errorDetails } = failureOf(context, called.error)
    await journal.write(name, {
      ...note,
      error,
      errorDetails,
      undoFailures: { sinceMs, count: call.attempt },
    })
    if (nowMs() - sinceMs >= SAGA_STUCK_AFTER_MS) {
      return {
        kind: 'stuck',
        step: name,
        reason: `${name} could not be undone for a day: ${error}`,
        error: called.error,
      }
    }
    if (!ChildNotUndone.is(called.error)) {
      logRetry(context, journal.held, { what: 'undo', name, attempt: call.attempt, error: called.error })
    }
    const delayMs = retryDelayMs(context.runtime, call.attempt)
    return { kind: 'waits', untilMs: nowMs() + delayMs, for: [`undo ${name}`] }
  }
  return { kind: 'undone' }
}

/** A step that may have had an effect is never forgotten in silence. */
export const missing = (name: string, { inside }: StepNote): string =>
  inside !== undefined
    ? `the step ${name} is nested inside the step ${inside}, which is not run again, so its undo is unknown: compensate it by hand, then skip it`
    : `the function has no step ${name} with an undo any more, and this saga has begun it`
