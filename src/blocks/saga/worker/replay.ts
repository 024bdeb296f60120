import { DureError } from '../../../foundation/errors.ts'
import { type BlockContext, type BlockRuntime, pause } from '../../core/block-context.ts'
import { describeStall, isRewinding, mayGainUndo, stepsToCompensate } from '../attempt/compensation.ts'
import { encodeReturned, whenReturned } from '../attempt/step-result.ts'
import { UndoOn } from '../attempt/undo-on.ts'
import type { CompensationMode, ExecutionOptions } from '../execution/execution-options.ts'
import type { Outcome } from '../execution/in-flight.ts'
import { originOf } from '../execution/replay-failure.ts'
import type { Steps } from '../steps.ts'
import type { Journal } from '../storage/journal.ts'
import { readRecord } from '../storage/saga-rows.ts'
import { withoutEarlier } from '../storage/step-transitions.ts'
import { Execution } from './execution.ts'
import type { SagaCode } from './saga-definition.ts'

/** How long a replay that runs no step may take. */
export const REPLAY_MS = 10_000

type Options = Omit<ExecutionOptions, 'encodeInput' | 'undoOn'>

/** Runs the function of one saga against journals. */
export interface Replayer {
  readonly runtime: BlockRuntime
  create(journal: Journal, options: Options): Execution
  execute(execution: Execution, journal: Journal): Promise<Outcome>
}

export interface Replayed {
  readonly compensations: Execution['compensations']
  readonly handledFailures: Execution['handledFailures']
  readonly failed?: { readonly error: unknown } | undefined
  /** Set if a step that a deploy has added keeps the replay from a step that may need its undo. */
  readonly stall?: { readonly step: string; readonly reason: string } | undefined
}

export function replayerOf(context: BlockContext, code: SagaCode): Replayer {
  const { body, schema, encodeInput } = code
  return {
    runtime: context.runtime,
    create: (journal, options) =>
      new Execution(context, journal, {
        ...options,
        encodeInput,
        retryForMs: code.retryForMs,
        undoOn: UndoOn.of(code, journal),
      }),
    execute(execution, { claimed: { saga, id }, input: value }) {
      const { input } = readRecord<{ readonly input?: unknown }>({ value }, `the input of ${saga}/${id}`)
      const run = (steps: Steps): unknown =>
        schema === undefined
          ? body(steps, input)
          : execution.readInput(schema, input).then((read) => body(steps, read))
      return execution.run((steps) =>
        whenReturned(run(steps), (result) => encodeReturned(context, saga, result)),
      )
    },
  }
}

/**
 * Replays a journal without any effect, until the function can only wait, and returns what `inspect` finds. The outcome is
 * undefined if the replay takes too long.
 */
export async function dryRun<Finding>(
  replayer: Replayer,
  journal: Journal,
  inspect: (execution: Execution, outcome: Outcome | undefined) => Finding,
): Promise<Finding> {
  const execution = replayer.create(journal, { mode: { kind: 'dry-run' }, isRetried: () => true })
  const ended = new AbortController()
  try {
    const outcome = await Promise.race([
      replayer.execute(execution, journal),
      pause(replayer.runtime, REPLAY_MS, ended.signal),
    ])
    return inspect(execution, outcome ?? undefined)
  } finally {
    ended.abort()
    execution.discard()
  }
}

/**
 * Returns the compensations of a run: those of `execution` if they suffice, and otherwise those of a replay. An undo may
 * read a result from a variable, so the function must have received the `earlier` result of each reopened step.
 */
export async function findCompensations(
  replayer: Replayer,
  journal: Journal,
  execution: Execution | undefined,
): Promise<Replayed> {
  const isEnough = stepsToCompensate(journal).every(
    ([name]) => execution?.compensations.get(name) !== undefined,
  )
  const actual: Replayed =
    isEnough && execution && execution.addedStep === undefined
      ? execution
      : await replayCompensations(replayer, journal)
  const reopened = [...journal.steps].filter(([, { earlier, inside }]) => earlier && !inside)
  if (reopened.length === 0) return actual
  // If the function has handled a failed repetition, its other steps have built on that failure, and must see it.
  const isHandled = reopened.some(([name]) => actual.handledFailures.has(name))
  const added = [...journal.steps.keys()].filter(
    (name) => actual.compensations.get(name)?.isOfHandler && mayGainUndo(journal, name),
  )
  const needed = [...replayableSteps(journal), ...added].filter(
    (name) => !isHandled || journal.steps.get(name)!.earlier,
  )
  const unrepeated = journal.withOpenSteps(reopened.map(([, { order }]) => order))
  const second = await replayCompensations(replayer, unrepeated, { needed })
  const compensations = new Map(actual.compensations)
  // The repetition itself is compensated like any step that has not returned.
  const repeated = needed.filter((name) => journal.steps.get(name)!.earlier)
  const third = await replayCompensations(replayer, journal.withSteps(withoutEarlier), { needed: repeated })
  for (const name of needed) {
    const undo = second.compensations.get(name)
    const ofRepetition = third.compensations.get(name) ?? actual.compensations.get(name)
    if (undo !== undefined) compensations.set(name, { ...undo, ofRepetition })
  }
  const { handledFailures, failed, stall } = actual
  return { compensations, handledFailures, failed, stall }
}

/**
 * Replays the saga function until it has registered every compensation that is needed, and returns them. If an error
 * stops the replay before that, it is returned as `failed`.
 */
export async function replayCompensations(
  replayer: Replayer,
  journal: Journal,
  { needed = replayableSteps(journal), isDryRun }: Partial<Omit<CompensationMode, 'kind'>> = {},
): Promise<Replayed> {
  const execution = replayer.create(journal, {
    mode: { kind: 'compensation', needed, isDryRun },
    isRetried: (error) => originOf(error) === 'transient',
  })
  const { compensations, handledFailures } = execution
  if (needed.length === 0 && execution.unseenStep === undefined) return { compensations, handledFailures }
  const isEnough = new AbortController()
  const outcome = await Promise.race([
    replayer.execute(execution, journal),
    execution.replayed,
    pause(replayer.runtime, REPLAY_MS, isEnough.signal),
  ])
  isEnough.abort()
  // Stopping the replay releases the locks that the saga function has taken, which the compensations may need.
  execution.stop()
  const failed = execution.replayFailure ?? (outcome?.kind === 'threw' ? outcome : undefined)
  if (failed === undefined && execution.isInLock) {
    const error = new DureError('timeout', `it waited for ${REPLAY_MS} ms in dure.lock`)
    return { compensations, handledFailures, failed: { error } }
  }
  const { stalledAt, unseenStep } = execution
  const missing = needed.find((name) => !compensations.has(name))
  // A fix often replaces the steps that `retry({ from })` repeats, so only a recorded undo may hold that back.
  const step = missing ?? (isRewinding(journal) ? undefined : unseenStep)
  if (stalledAt === undefined || step === undefined || failed)
    return { compensations, handledFailures, failed }
  return { compensations, handledFailures, stall: { step, reason: describeStall(stalledAt, step) } }
}

/** The steps to compensate, without the nested ones, which no replay calls. */
const replayableSteps = (journal: Journal): string[] =>
  stepsToCompensate(journal).flatMap(([name, { inside }]) => (inside === undefined ? name : []))
