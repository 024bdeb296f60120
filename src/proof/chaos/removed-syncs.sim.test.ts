import { join } from 'node:path'
import { beforeAll, expect, test } from 'vitest'
import { runCrashCycles } from './testing/crash-cycles.ts'
import { syncCallSites } from './testing/sync-call-sites.ts'

/**
 * The places in the storage code that sync the disk. The tests disable each sync in turn, and check that it was needed:
 * without it, either data is lost or a later batch of log records has to flush the unsynced bytes.
 */
const sites = syncCallSites(join(import.meta.dirname, '../..'))
/** The number of random seeds to run: enough to execute every disk sync in the storage code several times. */
const SEEDS = 40
/**
 * Random seeds that are known to fail when a disk sync is disabled. If they stop failing after a change to the storage
 * code, the test tries other seeds.
 */
const CONVICTING = [1, 2, 7, 24, 47, 57, 211]
/** The maximum number of seeds tried for each disabled sync. If none of them fails, the sync counts as unnecessary. */
const SEEDS_MAX = 1_500

const seen = new Set<string>()

beforeAll(async () => {
  for (let seed = 1; seed <= SEEDS; seed++) {
    const { syncsSeen, lost, carried } = await runCrashCycles(seed)
    expect({ seed, lost, carried }).toEqual({ seed, lost: undefined, carried: undefined })
    for (const site of syncsSeen.keys()) seen.add(site)
  }
})

test('the scenario reaches every sync site, and no two sites share a name', () => {
  expect([...seen].sort()).toEqual(sites.toSorted())
})

test.for(sites)('removing the sync at %s causes a detected failure', async (site) => {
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
