import type { Scenario } from '../../model/harness/scenario.ts'
import type { Setup as JobsSetup } from '../../model/jobs/generator.ts'
import type { Setup as TopicsSetup } from '../../model/topics/generator.ts'
import type { Commit } from '../release/release.ts'
import type { Difference } from './observe.ts'

/** A change that applications are meant to notice. Prefer `explains`, which hides less. */
export interface IntendedChange {
  /** The last release with the old behaviour. */
  readonly after: Commit
  /** Why no correct program relies on the old behaviour. */
  readonly reason: string
  /** Recognizes the facts that the change affects. */
  explains?(difference: Difference): boolean
  /** For a change that affects all later facts: returns the most similar scenario in which it plays no part. */
  avoid?(scenario: Scenario): Scenario
}

export const intendedChanges: readonly IntendedChange[] = [
  {
    after: 'e9567fdc',
    reason:
      'Data that a schema rejects no longer opens the circuit breaker, which held valid jobs and events for an hour.',
    avoid: withoutBreakerForInvalidData,
  },
  {
    after: 'e9567fdc',
    reason:
      'The dead job of a fan-out is no longer deleted with a run that was not compensated, because its work was lost.',
    explains: ({ fact, older }) =>
      fact.startsWith('the final state of the job run') && older.join() === 'none',
  },
]

function withoutBreakerForInvalidData(scenario: Scenario): Scenario {
  const setups: { jobs?: JobsSetup; topics?: TopicsSetup } = { ...scenario.setups }
  const { jobs, topics } = setups
  if (jobs?.rejectsInvalid) setups.jobs = { ...jobs, work: { ...jobs.work, outageMs: 0 } }
  if (topics?.rejectsInvalid) {
    const groups = topics.groups.map((group) => ({ ...group, options: { ...group.options, outageMs: 0 } }))
    setups.topics = { ...topics, groups }
  }
  return { ...scenario, setups }
}
