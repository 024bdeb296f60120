import type { Commit } from '../../support/releases/release.ts'
import type { Scenario } from '../harness/scenario.ts'
import type { Difference, Observation } from './observe.ts'

/** A change that applications are meant to notice. Prefer `explains`, which hides less. */
export interface IntendedChange {
  /** The last release with the old behaviour. */
  readonly after: Commit
  /** Why no correct program relies on the old behaviour. */
  readonly reason: string
  /** Recognizes the facts that the change affects. `seen` is a run on the newer version. */
  explains?(difference: Difference, seen: Observation): boolean
  /** For a change that affects all later facts: returns the most similar scenario in which it plays no part. */
  avoid?(scenario: Scenario): Scenario
}

export const intendedChanges: readonly IntendedChange[] = [
  {
    after: '72005c79',
    reason:
      'Concurrent handlers start a few microtasks apart, so one can return before the next one crashes their process.',
    explains: returnsBeforeCrash,
  },
]

/** The only difference is that calls have returned instead of being killed, just before another one started and was killed. */
function returnsBeforeCrash({ fact, older, newer }: Difference, { calls }: Observation): boolean {
  const precedesCrash = calls
    .filter(({ name }) => fact === `the calls of ${name}`)
    .map((own) =>
      calls.some(
        ({ start, startMs, outcome }) =>
          startMs === own.startMs && start > own.start && outcome === 'is killed',
      ),
    )
  const asKilled = (value: string): string =>
    value
      .split(', ')
      .map((call, at) => (precedesCrash[at] ? call.replace(/returns$/, 'is killed') : call))
      .join(', ')
  return newer.every((value) => older.includes(asKilled(value)))
}
