import { expect, test } from 'vitest'
import type { Call } from '../../model/harness/world.ts'
import { intendedChanges } from './intended.ts'

const name = 'run 0/0.0#0'
const returned: Call = { name, told: {}, start: 0, startMs: 0, outcome: 'returns', abortMs: Infinity }
const aborted: Call = { ...returned, abortMs: 1 }

/** Whether these calls of a step are excused, although the older release made only the first. */
function isExcused(...calls: Call[]): boolean {
  const newer = [calls.map(() => 'attempt 1 returns').join(', ')]
  const difference = { fact: `the calls of ${name}`, older: ['attempt 1 returns'], newer }
  return intendedChanges.some(({ explains }) =>
    explains?.(difference, { facts: new Map(), calls, trace: [] }),
  )
}

test("a step may repeat only once, and only if the run's failure had aborted it", () => {
  expect(isExcused(aborted, returned)).toBe(true)
  expect(isExcused(returned, returned)).toBe(false)
  expect(isExcused({ ...aborted, abortCode: 'lease-lost' }, returned)).toBe(false)
  expect(isExcused(aborted, aborted, returned)).toBe(false)
})
