import { expect, test } from 'vitest'
import type { Call } from '../harness/world.ts'
import { intendedChanges } from './intended.ts'

const call = (name: string, start: number, startMs: number, outcome: Call['outcome']) =>
  ({ name, start, startMs, outcome }) as Call
const first = call('job 1', 1, 100, 'returns')
const crash = call('job 0', 2, 100, 'is killed')

test.for([
  ['a return just before a crash', [first, crash], 'attempt 1 returns', true],
  ['a return long before a crash', [first, { ...crash, startMs: 101 }], 'attempt 1 returns', false],
  ['a return after a crash', [{ ...crash, start: 0 }, first], 'attempt 1 returns', false],
  ['a return without a crash', [first], 'attempt 1 returns', false],
  ['an error just before a crash', [first, crash], 'attempt 1 throws', false],
  ['a further attempt', [first, crash], 'attempt 1 returns, attempt 2 returns', false],
] as const)('whether %s is excused', ([, calls, newer, isExcused]) => {
  const difference = { fact: 'the calls of job 1', older: ['attempt 1 is killed'], newer: [newer] }
  const seen = { facts: new Map(), calls, trace: [] }
  expect(intendedChanges.some(({ explains }) => explains?.(difference, seen))).toBe(isExcused)
})
