import { APPLIED, defineGuarantees } from '../../support/guarantee.ts'
import {
  earlyRetries,
  hasFailed,
  isOutOfTime,
  mayBeUsedUp,
  misinformed,
  policyOf,
  repeatedLastAttempts,
} from '../harness/attempt-rules.ts'
import { DAY_MS, deadLetter, skip, snooze } from '../harness/draw.ts'
import { hasSucceeded, runningAt, untilConfirmed } from '../harness/handler.ts'
import { failAtOnce, holds, undoesDeclined } from './generator.ts'
import { type Action, type History, mayThrow, type Run } from './history.ts'

export const guarantees = defineGuarantees<History>('sagas', {
  *'after done, every effect has happened once, and the run has its own results'(history) {
    for (const { name, reply, actions, isCancelled, repetitions } of accepted(history)) {
      if (!('value' in reply)) continue
      const results = reply.value as string[]
      if (isCancelled) yield `${name} was cancelled, and is done`
      if (results.length !== actions.length) yield `${name} returned [${results}]`
      for (const [at, action] of actions.entries()) {
        if (results[at] === 'rejected' && mayFail(history, action)) continue
        const count = history.effects.get(action.name) ?? 0
        // Without an `undo`, the effect of each repetition stays. A retry also repeats a child that has failed.
        const mayRepeat = repetitions.length > 0 || (holds(history.setup.parent) && isInChild(action))
        const isExempt = (mayRepeat && !action.undo) || outlivesKey(history, action)
        if (!isExempt) yield APPLIED
        if (count !== 1 && !(count > 1 && isExempt)) yield `${action.name} took effect ${count} times`
        if (results[at] !== action.name) yield `${action.name} returned ${results[at]}`
      }
    }
  },

  *'after undone, no effect remains'(history) {
    for (const { reply, actions } of accepted(history))
      for (const action of actions) {
        if (reply.code !== 'undone' || !action.undo || outlivesKey(history, action)) continue
        if (action.attempts.some(hasSucceeded)) yield APPLIED
        if (history.effects.get(action.name)) yield `the effect of ${action.name} remains`
      }
  },

  *'a run is compensated only if it fails or is cancelled, and never because of a deploy'(history) {
    for (const run of accepted(history)) {
      const { name, reply, actions, isCancelled } = run
      const hasReason = isCancelled || mayThrow(run) || actions.some((action) => mayFail(history, action))
      if (!hasReason) yield APPLIED
      if (reply.code !== undefined && !(reply.code === 'undone' && hasReason))
        yield `${name} ended as ${reply.code}`
    }
  },

  *'a compensation starts after the handlers of its step have stopped'({ actions, setup, runs }) {
    for (const action of actions) {
      const { name, attempts, undo, instruction } = action
      const { repetitions } = runs.find((run) => run.actions.includes(action))!
      const repeatsFrom = holds(setup.parent) && isInChild(action) ? 0 : (repetitions[0] ?? Infinity)
      // A repeated step may start again once a compensation has succeeded.
      const againFrom = Math.max(
        repeatsFrom,
        undo?.attempts.find(({ outcome }) => outcome !== 'throws')?.start ?? Infinity,
      )
      const first = undo?.attempts[0]
      if (first === undefined) continue
      if (attempts.length > 0) yield APPLIED
      const graceMs = instruction.kind === 'jobs' ? setup.queueWork.graceMs : setup.work.graceMs
      if (runningAt(first, attempts.map(untilConfirmed), graceMs).length > 0)
        yield `${name} was still running`
      if (attempts.some(({ start }) => start > first.start && start < againFrom))
        yield `${name} started afterwards`
    }
  },

  *'a compensation sees the result of its step'({ runs, setup }) {
    for (const { actions, repetitions } of runs)
      for (const action of actions) {
        // A repetition of the step starts without a result.
        const mayRepeat = repetitions.length > 0 || (holds(setup.parent) && isInChild(action))
        if (mayRepeat || action.isUndoneWithoutResult === undefined) continue
        yield APPLIED
        if (action.isUndoneWithoutResult) yield `the undo of ${action.name} had no result`
      }
  },

  *'a sleep does not end early, even in the replay for a compensation'({ programs }) {
    for (const { name, hasWokenEarly } of programs) {
      if (hasWokenEarly !== undefined) yield APPLIED
      if (hasWokenEarly) yield `${name} woke early`
    }
  },

  *'only a decision compensates a run: a listed error, onError or a cancellation'(history) {
    const { parent } = history.setup
    for (const { name, reply, actions, instructions, isCancelled } of accepted(history)) {
      const isDeclined = instructions.some(({ kind }) => kind === 'throw')
      if (isCancelled || !holds(parent) || (isDeclined && undoesDeclined(parent))) continue
      if (isDeclined || actions.some((action) => action.attempts.some(hasFailed) && mayFail(history, action)))
        yield APPLIED
      if (reply.code === 'undone') yield `${name} was compensated`
    }
  },

  *'the jobs of a step have its name, attempts and backoffMs'({ runs, actions, setup, world }) {
    for (const action of actions) {
      if (action.instruction.kind !== 'jobs') continue
      const policy = policyOf(setup.queueWork, action.instruction.options)
      const own = action.instruction.options
      if (action.attempts.length > 0 && (own.name ?? own.attempts) !== undefined) yield APPLIED
      yield* misinformed(action, policy, 'tasks')
      // A step that an operator repeats adds its jobs again.
      const { repetitions } = runs.find((run) => run.actions.includes(action))!
      const mayRepeat = repetitions.length > 0 || holds(setup.parent) || holds(setup.child)
      let round = 0
      const rounds = Map.groupBy(action.attempts, ({ told }) =>
        mayRepeat && told.attempt === 1 ? ++round : round,
      )
      for (const attempts of rounds.values()) {
        yield* repeatedLastAttempts(world, { ...action, attempts }, policy)
        yield* earlyRetries(world, { ...action, attempts }, policy)
      }
    }
  },

  *'a step starts at most as often as its attempts allow, even across crashes and shutdowns'({
    runs,
    retries,
  }) {
    for (const { actions, repetitions } of runs)
      for (const { name, instruction, attempts } of actions) {
        if (instruction.kind !== 'step' || instruction.options.onError === snooze) continue
        // Only an operator gives a step new attempts.
        const limit = (instruction.options.attempts ?? Infinity) * (1 + retries + repetitions.length)
        if (attempts.length >= limit) yield APPLIED
        if (attempts.length > limit) yield `${name} started ${attempts.length} times`
      }
  },

  *'a duplicate start runs nothing'({ runs }) {
    for (const { name, isDuplicate, actions } of runs) {
      if (isDuplicate && actions.length > 0) yield APPLIED
      if (isDuplicate && actions.some(({ attempts }) => attempts.length > 0)) yield `${name} ran`
    }
  },
})

/** Whether a held step had its effect in an aborted attempt, and was retried with a warning after its key had expired. */
function outlivesKey({ setup, world }: History, { name, instruction, attempts }: Action): boolean {
  if (instruction.kind !== 'step' || instruction.effect !== 'transaction') return false
  const unknown = attempts.find((each) => each.outcome !== 'throws' && !hasSucceeded(each))
  const mayBeHeld = holds(setup.parent) || holds(setup.child)
  if (!mayBeHeld || unknown === undefined) return false
  const warning = `the step ${name.split(/[/#]/).at(-2)} may repeat the effect`
  return attempts.some(
    ({ start, end, endMs }) =>
      endMs >= unknown.endMs + DAY_MS && world.trace.slice(start, end).some((line) => line.includes(warning)),
  )
}

const isInChild = ({ name }: Action): boolean => name.split('/').length > 2

const accepted = ({ runs }: History): Run[] => runs.filter(({ isDuplicate }) => !isDuplicate)

function mayFail({ world, setup }: History, { instruction, behaviour, attempts }: Action): boolean {
  if (behaviour.quirk === 'returns too much' && !behaviour.confirms) return true
  if (instruction.kind === 'jobs' && instruction.options.expiresInMs && attempts.length === 0) return true
  const policy =
    instruction.kind === 'jobs' ? policyOf(setup.queueWork, instruction.options) : instruction.options
  const isFinal = [failAtOnce, deadLetter, skip].some((each) => each === policy.onError)
  const failures = attempts.filter((attempt) => !hasSucceeded(attempt)).length
  if (isFinal) return failures + world.crashes.length > 0
  return (
    mayBeUsedUp(policy, failures, world.crashes.length) ||
    (failures > 0 && isOutOfTime(world, { attempts }, policy))
  )
}
