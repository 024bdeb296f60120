import { deadLetter, skip } from '../harness/draw.ts'
import { hasSucceeded, runningAt, untilConfirmed } from '../harness/handler.ts'
import type { Guarantees } from '../harness/verify.ts'
import { failAtOnce } from './generator.ts'
import type { Action, History, Run } from './history.ts'

export const guarantees: Guarantees<History> = {
  *'after done, every effect has happened once, and the run has its own results'(history) {
    for (const { name, reply, actions, isCancelled } of accepted(history)) {
      if (!('value' in reply)) continue
      const results = reply.value as string[]
      if (isCancelled) yield `${name} was cancelled, and is done`
      if (results.length !== actions.length) yield `${name} returned [${results}]`
      for (const [at, action] of actions.entries()) {
        if (results[at] === 'rejected' && mayFail(history, action)) continue
        const count = history.effects.get(action.name) ?? 0
        if (count !== 1) yield `${action.name} took effect ${count} times`
        if (results[at] !== action.name) yield `${action.name} returned ${results[at]}`
      }
    }
  },

  *'after undone, no effect remains'(history) {
    for (const { reply, actions } of accepted(history))
      for (const { name, undo } of actions)
        if (reply.code === 'undone' && undo && history.effects.get(name))
          yield `the effect of ${name} remains`
  },

  *'a run is compensated only if it fails or is cancelled, and never because of a deploy'(history) {
    for (const { name, reply, actions, instructions, isCancelled } of accepted(history)) {
      const mayThrow = instructions.some(
        (each) => each.kind === 'throw' || (each.kind === 'receive' && each.options.waitMs),
      )
      const hasReason = isCancelled || mayThrow || actions.some((action) => mayFail(history, action))
      if (reply.code !== undefined && !(reply.code === 'undone' && hasReason))
        yield `${name} ended as ${reply.code}`
    }
  },

  *'a compensation starts after the handlers of its step have stopped'({ actions, setup }) {
    for (const { name, attempts, undo, instruction } of actions) {
      const first = undo?.attempts[0]
      if (first === undefined) continue
      const graceMs = instruction.kind === 'jobs' ? setup.queueWork.graceMs : setup.work.graceMs
      if (runningAt(first, attempts.map(untilConfirmed), graceMs).length > 0)
        yield `${name} was still running`
      if (attempts.some(({ start }) => start > first.start)) yield `${name} started afterwards`
    }
  },

  *'a duplicate start runs nothing'({ runs }) {
    for (const { name, isDuplicate, actions } of runs)
      if (isDuplicate && actions.some(({ attempts }) => attempts.length > 0)) yield `${name} ran`
  },
}

const accepted = ({ runs }: History): Run[] => runs.filter(({ isDuplicate }) => !isDuplicate)

function mayFail({ world, setup }: History, { instruction, behaviour, attempts }: Action): boolean {
  if (behaviour.quirk === 'returns too much' && !behaviour.confirms) return true
  if (instruction.kind === 'jobs' && instruction.options.expiresInMs && attempts.length === 0) return true
  const policy = instruction.kind === 'jobs' ? setup.queueWork : instruction.options
  const isFinal = [failAtOnce, deadLetter, skip].some((each) => each === policy.onError)
  const failures = attempts.filter((attempt) => !hasSucceeded(attempt)).length
  return failures + world.crashes.length >= (isFinal ? 1 : (policy.attempts ?? 5))
}
