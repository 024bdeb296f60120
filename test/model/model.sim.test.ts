import { afterAll, expect, test } from 'vitest'
import { Coverage } from '../support/guarantee.ts'
import { runSeed } from './run-seed.ts'
import { selectSeeds } from './seeds.ts'

const { seeds, isComplete } = selectSeeds(process.env.DURE_SEED)
const coverage = new Coverage()
let passed = 0
let hasFailed = false

test.for(seeds)('the guarantees hold with seed %i', async (seed) => {
  // One fault fails many seeds, and shrinking is slow, so only the first failure is shrunk.
  const failure = await runSeed(seed, hasFailed ? { shrinkRuns: 0 } : {})
  if (failure !== undefined) {
    hasFailed = true
    expect.fail(failure.report)
  }
  passed++
})

if (isComplete)
  test('every guarantee has applied', ({ skip }) => {
    skip(passed < seeds.length, 'some seeds have failed or did not run')
    coverage.assertComplete()
  })

if (process.env.DURE_COUNTS === '1')
  afterAll(() => console.log(coverage.counts.map(({ name, count }) => `${count}\t${name}`).join('\n')))
