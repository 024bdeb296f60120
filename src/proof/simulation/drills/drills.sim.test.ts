import { describe, expect, test } from 'vitest'
import { describeSeeds, testSeeds } from '../scenarios/testing/test-seeds.ts'
import { conflictingLog } from './testing/conflicting-log.ts'
import { delayedVotes } from './testing/delayed-votes.ts'
import { type Drill, runDrill } from './testing/drill.ts'
import { majorityElects } from './testing/majority-elects.ts'
import { partialConnectivity } from './testing/partial-connectivity.ts'
import { saturatedLeader } from './testing/saturated-leader.ts'
import { slowDisk } from './testing/slow-disk.ts'
import { snapshotReplacesMemory } from './testing/snapshot-replaces-memory.ts'

const drills: readonly Drill[] = [
  conflictingLog,
  partialConnectivity,
  saturatedLeader,
  slowDisk,
  snapshotReplacesMemory,
  delayedVotes,
]

const ELECTIONS = 6

describe('drills with a single fault', () => {
  const seeds = testSeeds(process.env.DURE_SEED)
  test.for(drills.map((drill) => [drill.name, drill] as const))('%s', ([, drill]) => {
    console.log(describeSeeds(seeds))
    for (const seed of seeds) {
      const { verdict, failure } = runDrill(drill, seed)
      expect(verdict, failure).toBe('valid')
    }
  })

  // Use fixed seeds to keep the test from being flaky. About one random seed in several hundred causes a split vote,
  // which delays the election by another timeout.
  test(majorityElects.name, () => {
    for (let seed = 1; seed <= ELECTIONS; seed++) {
      const { verdict, failure } = runDrill(majorityElects, seed)
      expect(verdict, failure).toBe('valid')
    }
  })
})
