import { DureError } from '../../../foundation/errors.ts'
import { type BlockContext, type BlockRuntime, pause } from '../../core/block-context.ts'
import { stepsToCompensate } from '../attempt/compensation.ts'
import { encodeReturned, whenReturned } from '../attempt/step-result.ts'
import { UndoOn } from '../attempt/undo-on.ts'
import type { CompensationMode, ExecutionOptions } from '../execution/execution-options.ts'
import type { Outcome } from '../execution/in-flight.ts'
import { originOf } from '../execution/replay-failure.ts'
import type { Steps } from '../steps.ts'
import type { Journal } from '../storage/journal.ts'
import { blocksCompensation, readRecord } from '../storage/saga-rows.ts'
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
    isEnough && execution !== undefined ? execution : await replayCompensations(replayer, journal)
  const reopened = [...journal.steps].filter(([, { earlier, inside }]) => earlier && !inside)
  if (reopened.length === 0) return actual
  // If the function has handled a failed repetition, its other steps have built on that failure, and must see it.
  const isHandled = reopened.some(([name]) => actual.handledFailures.has(name))
  const needed = replayableSteps(journal).filter((name) => !isHandled || journal.steps.get(name)!.earlier)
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
  return { compensations, handledFailures: actual.handledFailures, failed: actual.failed }
}

/**
 * Replays the saga function until it has registered every compensation that is needed, and returns them. If an error
 * stops the replay before that, it is returned as `failed`. If it stalls at a step that new code has added, a second
 * replay skips such steps.
 */
export async function replayCompensations(
  replayer: Replayer,
  journal: Journal,
  { needed = replayableSteps(journal), skipped, isDryRun }: Partial<Omit<CompensationMode, 'kind'>> = {},
): Promise<Replayed> {
  const execution = replayer.create(journal, {
    mode: { kind: 'compensation', needed, skipped, isDryRun },
    isRetried: (error) => originOf(error) === 'transient',
  })
  const { compensations, handledFailures } = execution
  if (needed.length === 0) return { compensations, handledFailures }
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
  const missing = needed.filter((name) => !compensations.has(name))
  if (skipped || missing.length === 0 || execution.replayFailure)
    return { compensations, handledFailures, failed }
  const called = [...compensations.keys()]
  // A function that has not thrown has handled the failures of its steps, and must do so again.
  const blocking = called.filter((name) => {
    const record = journal.steps.get(name)
    return blocksCompensation(record) && (failed !== undefined || record?.end === undefined)
  })
  const isAtAddedStep = !failed && called.some((name) => !journal.steps.has(name) || execution.isAsleep(name))
  if (blocking.length === 0 && !isAtAddedStep) return { compensations, handledFailures, failed }
  const isUseful = (replayed: Replayed): boolean => missing.some((name) => replayed.compensations.has(name))
  // A handled failure is skipped only as a last resort, because the function then takes the path of a success.
  const unhandled = blocking.filter((name) => !handledFailures.has(name))
  let second = await replayCompensations(replayer, journal, { needed, skipped: unhandled, isDryRun })
  if (unhandled.length < blocking.length && !isUseful(second))
    second = await replayCompensations(replayer, journal, { needed, skipped: blocking, isDryRun })
  // Skipping runs code that the saga never reached, which an undo must not see unless that was necessary.
  if (!isUseful(second)) return { compensations, handledFailures, failed: second.failed ?? failed }
  // Only the first replay reaches the steps that handle a skipped failure.
  return { ...second, compensations: new Map([...compensations, ...second.compensations]) }
}

/** The steps to compensate, without the nested ones, which no replay calls. */
const replayableSteps = (journal: Journal): string[] =>
  stepsToCompensate(journal).flatMap(([name, { inside }]) => (inside === undefined ? name : []))
