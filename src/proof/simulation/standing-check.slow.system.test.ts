import { execFileSync } from 'node:child_process'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { describe, expect, test } from 'vitest'
import { runSeed, type SeedReport } from './run-seed.ts'
import { standingMinimum } from './scenario.ts'
import { describeSeeds, testSeeds } from './scenarios/testing/test-seeds.ts'
import { TallyKeeper } from './tally.ts'

/** Together these seeds reach every code path that has a coverage mark. `npm run test:long` runs more seeds. */
const SEEDS = [1018, 1026, 1]
const FIRST_EXTRA_SEED = 2_000
const MORE_MAX = 24
const VIRTUAL_MS_MIN = 60_000

const SHORT_SEED = 7
const SHORT = { nodeCount: 3, faultPhaseMs: 10_000, operationsPerSecond: 50 }

describe('the standing check', { timeout: 1_800_000 }, () => {
  test('clients see a single copy of the data under network, disk, process and clock faults', () => {
    const seeds = testSeeds(process.env.DURE_SEED, SEEDS)
    console.log(describeSeeds(seeds))
    const keeper = new TallyKeeper()
    for (const seed of seeds) keeper.add(standingRun(seed))
    // If a code path with a coverage mark was never reached, run a few more seeds to rule out bad luck. Skip this if
    // the user selected fewer seeds than the default, because full coverage is not expected then.
    const isWhole = seeds.length >= SEEDS.length
    for (let more = 0; isWhole && more < MORE_MAX && keeper.tally.unreached.length > 0; more++) {
      const seed = FIRST_EXTRA_SEED + more
      console.log(`seed ${seed} more: nothing reached ${keeper.tally.unreached.join(', ')}`)
      keeper.add(standingRun(seed))
    }
    const { tally } = keeper
    console.log(
      [
        `${tally.seeds} seeds, ${Math.round(tally.virtualMs / 1_000)} virtual seconds, ${tally.operations} operations, ${tally.acknowledged} acknowledged, ${tally.events} events`,
        `faults: ${describeCounts(tally.faults)}`,
        `marks: ${describeCounts(tally.marks)}`,
      ].join('\n'),
    )
    if (isWhole) expect(tally.unreached, 'marked paths that nothing reached').toEqual([])
  })

  test('a seed gives the same run in every process, time zone, locale and directory', () => {
    const elsewhere = { TZ: 'America/St_Johns', LANG: 'ko_KR.UTF-8', LC_ALL: 'tr_TR.UTF-8' }
    const here = runSeed(SHORT_SEED, SHORT)
    expect(here.verdict, here.failure).toBe('valid')
    expect(hashOf(SHORT_SEED, elsewhere, tmpdir())).toBe(here.traceHash)
  })

  test('another seed gives another run', () => {
    expect(runSeed(1, SHORT).traceHash).not.toBe(runSeed(2, SHORT).traceHash)
  })
})

/** Runs one seed, and checks that it had enough faults. */
function standingRun(seed: number): SeedReport {
  const report = runSeed(seed)
  expect(report.verdict, report.failure).toBe('valid')
  const { operations, crashes, partitions, diskFaults } = standingMinimum
  expect(report.virtualMs, `virtual time of seed ${seed}`).toBeGreaterThanOrEqual(VIRTUAL_MS_MIN)
  expect(report.operations, `operations of seed ${seed}`).toBeGreaterThanOrEqual(operations)
  expect(report.faults.crashes, `crashes of seed ${seed}`).toBeGreaterThanOrEqual(crashes)
  expect(report.faults.partitions, `cuts of seed ${seed}`).toBeGreaterThanOrEqual(partitions)
  expect(report.faults.diskFaults, `disk faults of seed ${seed}`).toBeGreaterThanOrEqual(diskFaults)
  return report
}

const describeCounts = (counts: Readonly<Record<string, number>>): string =>
  Object.entries(counts)
    .map(([name, count]) => `${name} ${count}`)
    .join(', ')

/** Runs a short seed in a separate process, and returns the hash of its event trace. */
function hashOf(seed: number, environment: Record<string, string>, directory: string): string {
  const module = pathToFileURL(join(import.meta.dirname, 'run-seed.ts')).href
  const script = `
    const { runSeed } = await import(${JSON.stringify(module)})
    console.log(runSeed(${seed}, ${JSON.stringify(SHORT)}).traceHash)`
  const output = execFileSync(process.execPath, ['--input-type=module', '-e', script], {
    cwd: directory,
    env: { PATH: process.env.PATH, NODE_COMPILE_CACHE: process.env.NODE_COMPILE_CACHE, ...environment },
    encoding: 'utf8',
  })
  return output.trim()
}
