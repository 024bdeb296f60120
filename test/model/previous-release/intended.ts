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

export const intendedChanges: readonly IntendedChange[] = []
