import { APPLIED, defineGuarantees } from '../../support/guarantee.ts'
import { type History, originalOf, overtaking, positionOf } from './history.ts'

export const guarantees = defineGuarantees<History>('saga-edits', {
  *'no edit compensates, ends or continues a run that has passed it'({ endings, world }) {
    for (const { run, name, journal } of endings) {
      const later = overtaking(name, journal)
      if (!(positionOf(name) < run.acceptedFrom)) continue
      if (world.releases.size > 1) yield APPLIED
      if (later) yield `${run.id} ended at ${name}, after ${later}`
    }
  },

  *'no edit begins a step in the past of a run'({ runs, world }) {
    for (const { id, journal, hasAcceptedChanges } of runs)
      for (const name of hasAcceptedChanges ? [] : journal) {
        const later = overtaking(name, journal)
        if (world.releases.size > 1) yield APPLIED
        if (later) yield `${id} began ${name} after ${later}`
      }
  },

  *'no recorded step has its effect again under another name'({ attempts }) {
    for (const { run, step } of attempts) {
      const { id, journal, hasAcceptedChanges, isRewound } = run
      // The journal that was last observed may have steps that `retry({ from })` has since deleted.
      if (hasAcceptedChanges || isRewound) continue
      const twin = journal.find((name) => name !== step && originalOf(name) === originalOf(step))
      if (journal.some((name) => name !== originalOf(name)) || step !== originalOf(step)) yield APPLIED
      if (twin) yield `${id} ran ${step} after ${twin}`
    }
  },

  *'checkReplay predicts each hold'({ holds }) {
    for (const { run, reason } of holds) {
      if (run.prediction === undefined) continue
      yield APPLIED
      if (run.prediction.problem === undefined) yield `${run.id} is held: ${reason}`
    }
  },

  *'checkReplay does not object to a rollback or a patched edit'({ predictions }) {
    for (const { id, prediction } of predictions) {
      if (!prediction?.isCompatible) continue
      yield APPLIED
      if (prediction.problem) yield `${id} is listed: ${prediction.problem}`
    }
  },

  *'only a listed error or a cancellation compensates a run'({ compensations }) {
    for (const { run, error } of compensations) {
      if (run.isCancelled) continue
      yield APPLIED
      if (!error.includes('is declined')) yield `${run.id} was compensated: ${error}`
    }
  },

  *'no effect is repeated under a new key, unless it was compensated'({ repetitions }) {
    // `retry({ from })` deliberately repeats the steps that have no `undo`.
    for (const { run, charge, hasNewKey } of repetitions) {
      if (!charge.hasUndo && run.isRewound) continue
      yield APPLIED
      if (hasNewKey) yield `${run.id} repeated ${charge.step} with ${charge.key}`
    }
  },

  *'a run that is done has all its effects, and one that is undone has none with an undo'({ runs }) {
    for (const { id, reply, charges, cycle } of runs) {
      if (charges.length > 0 && ('value' in reply || reply.code === 'undone')) yield APPLIED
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
      if (stoppedAtMs !== undefined) yield APPLIED
      if ((reply.code === 'stopped') !== (stoppedAtMs !== undefined))
        yield `${id} ended as ${reply.code ?? 'done'}`
      if (undoneAtMs.some((atMs) => atMs > (stoppedAtMs ?? Infinity)))
        yield `${id} was compensated after its stop`
    }
  },
})
