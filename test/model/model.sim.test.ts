import { afterAll, expect, test } from 'vitest'
import { Coverage } from '../support/guarantee.ts'
import { runSeed } from './run-seed.ts'
import { selectSeeds } from './seeds.ts'

const { seeds, isComplete } = selectSeeds(process.env.DURE_SEED)
const coverage = new Coverage()
let passed = 0
let hasFailed = false

test.for(seeds)('the guarantees hold with seed %i', async (seed) => {
  const failure = await runSeed(seed, { shrinkRuns: 0 })
  if (failure === undefined) return void passed++
  // One fault fails many seeds, and shrinking is slow, so only the first failure is shrunk.
  if (hasFailed) expect.fail(failure.report)
  hasFailed = true
  console.log(`Seed ${seed} violates "${failure.guarantee}". Shrinking its scenario can take minutes.`)
  expect.fail(((await runSeed(seed)) ?? failure).report)
})

if (isComplete)
  test('every guarantee has applied', ({ skip }) => {
    skip(passed < seeds.length, 'some seeds have failed or did not run')
    coverage.assertComplete()
  })

if (process.env.DURE_COUNTS === '1')
  afterAll(() => console.log(coverage.counts.map(({ name, count }) => `${count}\t${name}`).join('\n')))
