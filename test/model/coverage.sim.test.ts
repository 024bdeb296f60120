import { expect, test } from 'vitest'
import { Coverage, Violation, verify } from '../support/guarantee.ts'
import { guarantees } from './projection-deploys/guarantees.ts'
import { selectSeeds } from './seeds.ts'

const KEEPS_UP = 'projection-deploys: a projection keeps up while a process can read its events'

function coverageOf(wait: { hasTimedOut: boolean; ableWorkers: string[] }): Coverage {
  const coverage = new Coverage()
  verify(guarantees, { reads: [], scrapes: [], states: [], waits: [wait, wait] })
  return coverage
}

test('each case to which a guarantee applies is counted', () => {
  const coverage = coverageOf({ hasTimedOut: false, ableWorkers: ['worker 0'] })
  expect(coverage.counts.filter(({ count }) => count > 0)).toEqual([{ name: KEEPS_UP, count: 2 }])
  expect(() => coverage.assertComplete()).not.toThrow(KEEPS_UP)
})

test('a case that is counted can still be a violation', () => {
  expect(() => coverageOf({ hasTimedOut: true, ableWorkers: ['worker 0'] })).toThrow(Violation)
})

test('a guarantee fails if all its cases are exempt', () => {
  const coverage = coverageOf({ hasTimedOut: true, ableWorkers: [] })
  expect(() => coverage.assertComplete()).toThrow(KEEPS_UP)
})

test('a guarantee fails if its check is never called', () => {
  expect(() => new Coverage().assertComplete()).toThrow('jobs: a job keeps its data')
})

test.for([undefined, '1-300', '1-2000'])(
  'DURE_SEED=%s runs all default seeds, and requires every guarantee',
  (asked) => {
    expect(selectSeeds(asked)).toEqual({
      seeds: expect.arrayContaining(selectSeeds(undefined).seeds),
      isComplete: true,
    })
  },
)

test.for(['4711', '1-5', '8000001-8001000'])('DURE_SEED=%s does not require every guarantee', (asked) => {
  expect(selectSeeds(asked).isComplete).toBe(false)
})
