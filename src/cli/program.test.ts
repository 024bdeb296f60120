import { expect, test } from 'vitest'
import { runInProcess } from './testing/run-in-process.ts'

test.for([
  ['put a 1', true],
  ['delete a', true],
  ['get put', false],
  ['get a --keyspace delete', false],
] as const)('a failed `dure %s` prints the outcome of a write: %s', async ([line, isWrite]) => {
  const { stderr } = await runInProcess(['--connect', '127.0.0.1:7001', ...line.split(' ')])
  expect(stderr).toContain('there is no cluster here')
  expect(stderr.includes('outcome:')).toBe(isWrite)
})
