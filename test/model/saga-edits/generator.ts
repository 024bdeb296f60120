import * as fc from 'fast-check'
import { type Drawn, record, reference, sometimes, variant } from '../harness/draw.ts'

const step = {
  hasUndo: fc.boolean(),
  durationMs: fc.constantFrom(0, 0, 300, 2_700),
  policy: fc.constantFrom<{ attempts?: number; backoffMs?: number }>(
    { attempts: 2, backoffMs: 0 },
    { attempts: 2 },
    { attempts: 5 },
  ),
}

/** The first two sleeps stay in memory. */
const waits = [
  variant(3, 'sleep', { durationMs: fc.constantFrom(2_000, 40_000, 90_000, 900_000) }),
  variant(3, 'receive', {}),
  variant(1, 'child', {}),
  variant(1, 'jobs', {}),
] as const

const leaf = fc.oneof(variant(7, 'step', step), ...waits)
const branches = fc.array(leaf, { minLength: 2, maxLength: 2 })

const statement = fc.oneof(
  { weight: 10, arbitrary: leaf },
  variant(2, 'parallel', { branches }),
  variant(2, 'race', { branches }),
  variant(1, 'step with cleanup', step),
)

/** All runs of a scenario share one function, as they do in an application. */
export const setup = record({
  program: fc.array(statement, { minLength: 2, maxLength: 6 }),
  endsWithRollback: fc.boolean(),
})

const edit = record({
  change: fc.oneof(
    variant(2, 'add', { leaf: fc.oneof(variant(1, 'step', step)), declines: fc.boolean() }),
    variant(2, 'add', { leaf: fc.oneof(...waits), declines: fc.constant(false) }),
    variant(1, 'throw', {}),
    variant(1, 'return', {}),
    variant(1, 'continueAsNew', {}),
    variant(2, 'remove', {}),
    variant(2, 'rename', {}),
  ),
  /** The statement that is removed or renamed, or before which the others are inserted. See also `branchingAt`. */
  at: reference,
  isPatched: fc.constantFrom(false, false, true),
})

export const operation = fc.oneof(
  variant(7, 'start', { declinesAt: sometimes(reference, 3) }),
  variant(5, 'deploy', {
    /** Each edit applies to the original program, so a deploy without one is a rollback. */
    edit: fc.option(edit, { nil: undefined, freq: 4 }),
    how: fc.constantFrom('shutdown', 'shutdown', 'crash', 'rolling'),
  }),
  variant(2, 'outage', { durationMs: fc.constantFrom(5_000, 20_000, 600_000), hasEffects: fc.boolean() }),
  variant(3, 'pass time', { durationMs: fc.constantFrom(3_000, 45_000, 100_000) }),
  variant(3, 'send', { run: reference }),
  variant(2, 'retry', { run: reference, from: sometimes(reference, 3), acceptChanges: fc.boolean() }),
  variant(2, 'restart', { run: reference }),
  variant(1, 'cancel', { run: reference }),
  variant(1, 'stop', { run: reference }),
)

/** Half of the renames apply to one branch of the first statement that has any, so that the other reaches the stop point. */
export function branchingAt({ program }: Setup, edit: Edit | undefined): number | undefined {
  const at = program.findIndex((each) => 'branches' in each)
  return edit?.change.kind === 'rename' && edit.at % 2 === 1 && at !== -1 ? at : undefined
}

export type Statement = Drawn<typeof statement>
export type Edit = Drawn<typeof edit>
export type Setup = Drawn<typeof setup>
export type Operation = Drawn<typeof operation>
