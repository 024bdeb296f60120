import { LIVENESS_TIMEOUT_MS } from '../../../src/blocks/core/block-context.ts'
import { APPLIED, defineGuarantees } from '../../support/guarantee.ts'
import { statementName } from './code.ts'
import type { Program } from './generator.ts'
import type { History } from './history.ts'

/** A stop passes three levels of runs, and waits for the handler of each. */
const STOP_MS = 5_000
/** The claim of a dead worker holds a stop back. */
const RECOVERY_MS = LIVENESS_TIMEOUT_MS + 20_000
/** The store answers at once, so an outcome is stored well within this time. */
const STORED_AFTER_MS = 100

/** A stop has taken effect once all workers have been up for long enough to pass it on. */
function stopEffectMs({ world }: History, stoppedAtMs: number): number {
  let sinceMs = stoppedAtMs
  for (const { name, fromMs, toMs } of world.downtimes)
    if (name.startsWith('worker') && fromMs <= sinceMs + STOP_MS)
      sinceMs = Math.max(sinceMs, toMs + RECOVERY_MS)
  return sinceMs + STOP_MS
}

/** The effects that a program has, whichever branches win its races. */
function* certainEffects(name: string, { statements, generations }: Program): Generator<string> {
  for (let generation = 0; generation < generations; generation++) {
    for (const [at, statement] of statements.entries()) {
      const own = statementName({ name, generation }, at)
      if (statement.kind === 'step') yield own
      if (statement.kind === 'step' && statement.addsJob) yield `the job of ${own}`
      if (statement.kind === 'call') yield* certainEffects(own, statement.program)
      if (statement.kind === 'jobs') for (let job = 0; job < statement.count; job++) yield `${own}-${job}`
    }
    yield statementName({ name, generation }, 'end')
  }
}

export const guarantees = defineGuarantees<History>('saga-endings', {
  *'no effect repeats'({ effects, exitsMs }) {
    for (const [name, calls] of Map.groupBy(effects, (effect) => effect.name))
      for (const [at, { finishedMs, process }] of calls.entries()) {
        if (finishedMs === undefined || (exitsMs.get(process) ?? Infinity) < finishedMs + STORED_AFTER_MS)
          continue
        yield APPLIED
        if (at < calls.length - 1) yield `${name} ran again after it had finished`
      }
  },

  *'nothing of a tree starts after its stop has taken effect'(history) {
    for (const [index, { id, stoppedAtMs }] of history.trees.entries()) {
      if (stoppedAtMs === undefined) continue
      yield APPLIED
      const afterMs = stopEffectMs(history, stoppedAtMs)
      for (const { tree, name, startMs } of history.effects)
        if (tree === index && startMs > afterMs) yield `${name} started after ${id} was stopped`
    }
  },

  *'nothing of a key runs after its erasure'({ accounts, effects }) {
    for (const { account, name, endLine } of effects) {
      const { key, erasedAt } = accounts[account]!
      if (erasedAt === undefined) continue
      yield APPLIED
      if (endLine > erasedAt) yield `${name} ran after ${key} was erased`
    }
  },

  *'an erasure leaves no row with the data of its key'({ accounts }) {
    for (const { leftRows } of accounts) {
      if (leftRows === undefined) continue
      yield APPLIED
      yield* leftRows
    }
  },

  *'only a lost race compensates a run'({ compensations }) {
    for (const { origin, isAbandoned } of compensations) {
      yield APPLIED
      if (!isAbandoned) yield `${origin.name} was compensated`
    }
  },

  *'the neighbours of stopped and erased work finish'({ accounts, trees, jobs, effects }) {
    const started = new Set(effects.map(({ name }) => name))
    const expected = [
      ...trees
        .filter(({ account, stoppedAtMs }) => (account.erasedAt ?? stoppedAtMs) === undefined)
        .flatMap(({ id, program }) => [...certainEffects(id, program)]),
      ...jobs.filter(({ account }) => accounts[account]!.erasedAt === undefined).map(({ name }) => name),
    ]
    for (const name of expected) {
      yield APPLIED
      if (!started.has(name)) yield `${name} never ran`
    }
  },
})
