import { join } from 'node:path'
import { beforeAll, expect, test } from 'vitest'
import { runCrashCycles } from './testing/crash-cycles.ts'
import { syncCallSites } from './testing/sync-call-sites.ts'

/**
 * Removes each sync of the storage in turn and sees that something breaks: that data is lost, or, where a sync comes early
 * so that no later one has to carry its bytes, that a batch has to.
 */
const sites = syncCallSites(join(import.meta.dirname, '../..'))
/** Enough to come to every sync several times. */
const SEEDS = 40
/** Without one of the syncs something breaks in these. Where a change of the storage moved that, it is searched for. */
const CONVICTING = [1, 2, 7, 24, 47, 57, 211]
/** A removed sync that does no harm in so many is one that nothing needs. */
const SEEDS_MAX = 1_500

const seen = new Set<string>()

beforeAll(async () => {
  for (let seed = 1; seed <= SEEDS; seed++) {
    const { syncsSeen, lost, carried } = await runCrashCycles(seed)
    expect({ seed, lost, carried }).toEqual({ seed, lost: undefined, carried: undefined })
    for (const site of syncsSeen.keys()) seen.add(site)
  }
})

test('every sync is asked for, and each place asks once', () => {
  expect([...seen].sort()).toEqual(sites.toSorted())
})

test.for(sites)('without the sync at %s something breaks', async (site) => {
  const others = Array.from({ length: SEEDS_MAX }, (_, i) => i + 1)
  let found: string | undefined
  for (const seed of [...CONVICTING, ...others]) {
    const { lost, carried } = await runCrashCycles(seed, site)
    const broken = lost ?? carried
    if (broken === undefined) continue
    found = `seed ${seed}: ${broken}`
    break
  }
  if (found === undefined) {
    expect.fail(
      `nothing broke in ${SEEDS_MAX} seeds: either nothing needs this sync, or this test is too weak`,
    )
  }
  console.info(`without ${site}, ${found.slice(0, 160)}`)
})
