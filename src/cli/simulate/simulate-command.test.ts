import { afterAll, beforeAll, beforeEach, expect, test, vi } from 'vitest'
import { type MarkName, markNames } from '../../foundation/marks.ts'
import type { SeedReport } from '../../proof/simulation/run-seed.ts'
import { TallyKeeper } from '../../proof/simulation/tally.ts'
import { exitCodes } from '../exit-code.ts'
import type { runInProcess as RunInProcess } from '../testing/run-in-process.ts'
import type { runSeeds } from './seed-pool.ts'

/** What the next command is told of each seed, in place of minutes of simulation. */
let reportOf: (seed: number) => SeedReport

const seedPool = './seed-pool.ts'
let runInProcess: typeof RunInProcess

// Test files share a process and the modules loaded in it: the replacement is loaded anew, and forgotten afterwards.
beforeAll(async () => {
  vi.resetModules()
  vi.doMock(seedPool, () => ({
    runSeeds: (async (seeds, _options, { onReport }) => {
      for (const seed of seeds) onReport(reportOf(seed))
    }) satisfies typeof runSeeds,
  }))
  ;({ runInProcess } = await import('../testing/run-in-process.ts'))
})

afterAll(() => {
  vi.doUnmock(seedPool)
  vi.resetModules()
})

beforeEach(() => {
  reportOf = (seed) => reportWith(seed, markNames)
})

test('seeds that are all valid are a success', async () => {
  const { code, stdout } = await runInProcess(['simulate', '--seeds', '300'])
  expect(stdout).toMatch(/\n\nvalid: 300 of 300 seeds\n$/)
  expect(code).toBe(exitCodes.fine)
})

test('a rare path that no seed reached is named, and is no failure', async () => {
  const reached = markNames.filter((name) => name !== 'storage/torn-tail-cut')
  reportOf = (seed) => reportWith(seed, reached)
  const { code, stdout } = await runInProcess(['simulate', '--seeds', '300'])
  expect(stdout).toContain(
    '\nno seed reached these rare paths, so they were not tested: storage/torn-tail-cut\nvalid: 300 of 300 seeds\n',
  )
  expect(code).toBe(exitCodes.fine)
})

test('an invalid seed is named, with what broke, and the exit code is 1', async () => {
  reportOf = (seed) => ({
    ...reportWith(seed, markNames),
    ...(seed === 8 && { verdict: 'invalid', failure: 'a value was lost' }),
  })
  const { code, stdout, stderr } = await runInProcess(['simulate', '--seeds', '50', '--from', '1'])
  expect(stderr).toContain('\na value was lost\n')
  expect(stdout).toMatch(/\nfailed: 8 \(invalid\)\n$/)
  expect(code).toBe(exitCodes.no)
})

function reportWith(seed: number, reached: readonly MarkName[]): SeedReport {
  return {
    seed,
    verdict: 'valid',
    failure: undefined,
    broken: undefined,
    traceHash: '',
    virtualMs: 60_000,
    events: 1,
    operations: 1,
    acknowledged: 1,
    faults: new TallyKeeper().tally.faults,
    marks: Object.fromEntries(reached.map((name) => [name, 1])),
  }
}
