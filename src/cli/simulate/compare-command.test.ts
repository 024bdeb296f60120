import { expect, test } from 'vitest'
import { runInProcess } from '../testing/run-in-process.ts'

test('compares what a value costs by each protocol', async () => {
  const { code, stdout } = await runInProcess(['compare', '--seeds', '5', '--json'])
  const rows = stdout
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line))
  expect(rows.map(({ protocol, inARow, disagreed }) => [protocol, inARow, disagreed])).toEqual([
    ['raft', 2, []],
    ['paxos', 2, []],
    ['zab', 2, []],
    ['pbft', 3, []],
    ['two-phase', 3, []],
    ['three-phase', 5, [3]],
  ])
  expect(code).toBe(0)
})
