import type { Guarantees } from '../harness/verify.ts'
import { type History, overtaking, positionOf } from './history.ts'

const isWait = (name: string): boolean => /(sleep|receive|child|jobs)( renamed)?$/.test(name)

export const guarantees: Guarantees<History> = {
  *'no edit compensates, ends or continues a run that has passed it'({ endings }) {
    for (const { run, name, journal } of endings) {
      const later = overtaking(name, journal)
      if (later && positionOf(name) < run.acceptedFrom) yield `${run.id} ended at ${name}, after ${later}`
    }
  },

  *'no edit begins a wait in the past of a run'({ runs }) {
    for (const { id, journal, acceptedFrom } of runs)
      for (const name of journal.filter(isWait)) {
        const later = overtaking(name, journal)
        if (later && positionOf(name) < acceptedFrom) yield `${id} began ${name} after ${later}`
      }
  },

  *'checkReplay predicts each hold'({ holds }) {
    for (const { run, reason } of holds)
      if (run.prediction && run.prediction.problem === undefined) yield `${run.id} is held: ${reason}`
  },

  *'checkReplay predicts each step that runs in the past of a run'({ attempts }) {
    for (const { run, step } of attempts) {
      const { problem, journal = [] } = run.prediction ?? {}
      if (problem !== undefined || run.isRewound || journal.includes(step)) continue
      const later = overtaking(step, journal)
      if (later) yield `${run.id} ran ${step} after ${later}`
    }
  },

  *'checkReplay does not object to a rollback or a patched edit'({ predictions }) {
    for (const { id, prediction } of predictions)
      if (prediction?.isCompatible && prediction.problem) yield `${id} is listed: ${prediction.problem}`
  },

  *'only a listed error or a cancellation compensates a run'({ compensations }) {
    for (const { run, error } of compensations)
      if (!run.isCancelled && !error.includes('is declined')) yield `${run.id} was compensated: ${error}`
  },

  *'no effect is repeated under a new key, unless it was compensated'({ repetitions }) {
    // `retry({ from })` deliberately repeats the steps that have no `undo`.
    for (const { run, charge } of repetitions)
      if (charge.hasUndo || !run.isRewound) yield `${run.id} repeated ${charge.step} with ${charge.key}`
  },

  *'a run that is done has all its effects, and one that is undone has none with an undo'({ runs }) {
    for (const { id, reply, charges, cycle } of runs) {
      const remaining = charges.filter((charge) => charge.cycle === cycle && !charge.isReversed)
      for (const name of (reply.value ?? []) as string[])
        if (!name.endsWith('return') && !remaining.some(({ step }) => step === name))
          yield `${id} lacks the effect of ${name}`
      for (const { step, hasUndo } of remaining)
        if (hasUndo && reply.code === 'undone') yield `the effect of ${id}/${step} remains`
    }
  },

  *'a stop ends a run, and no compensation begins after it'({ runs }) {
    for (const { id, reply, stoppedAtMs, undoneAtMs } of runs) {
      if ((reply.code === 'stopped') !== (stoppedAtMs !== undefined))
        yield `${id} ended as ${reply.code ?? 'done'}`
      if (undoneAtMs.some((atMs) => atMs > (stoppedAtMs ?? Infinity)))
        yield `${id} was compensated after its stop`
    }
  },
}
