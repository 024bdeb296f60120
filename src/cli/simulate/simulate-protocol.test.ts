import { expect, test } from 'vitest'
import { exitCodes } from '../exit-code.ts'
import { runInProcess } from '../testing/run-in-process.ts'

const simulate = (line: string) => runInProcess(['simulate', ...line.split(' ')])

test('two phases block and agree, and three phases disagree when the network splits', async () => {
  const two = await simulate('--protocol two-phase --seeds 40 --from 1')
  expect(two.stdout).toMatch(/the coordinator crashed at \d+ ms, and nodes? [\d, ]+ held all locks/)
  expect(two.stdout).toMatch(/\nNodes never disagreed, and some were blocked\.\n$/)
  expect(two.code).toBe(exitCodes.fine)
  const three = await simulate('--protocol three-phase --seeds 40 --from 1')
  expect(three.stdout).toMatch(
    /the network was partitioned at \d+ ms, node \d committed at \d+ ms, node \d aborted/,
  )
  expect(three.stdout).toMatch(/\nNodes disagreed, and none was blocked\.\n$/)
  expect(three.code).toBe(exitCodes.no)
  const whole = await simulate('--protocol three-phase --seeds 40 --from 1 --without partition')
  expect(whole.stdout).toMatch(/\nNodes never disagreed, and none was blocked\.\n$/)
})

test('Paxos agrees, and the cost of a decision is reported', async () => {
  const { code, stdout } = await simulate('--protocol paxos --seeds 5 --from 1')
  expect(stdout).toContain('\nWithout faults, a value was decided after 2 message delays')
  expect(stdout).toMatch(/\nNodes never disagreed, and every value was decided\.\n$/)
  expect(code).toBe(exitCodes.fine)
})

test('one liar of four is harmless to PBFT, and two are not', async () => {
  const one = await simulate('--protocol pbft --nodes 4 --liars 1 --seeds 10 --from 1 --show')
  // The Byzantine node proposes two values for the same log position.
  expect(one.stdout).toMatch(/node 2 ◀ node 1, a liar, .*: propose view=0 place=0 value="value 1"/)
  expect(one.stdout).toMatch(/node 3 ◀ node 1, a liar, .*: propose view=0 place=0 value="value 2"/)
  expect(one.stdout).toContain('\n1 of 4 nodes were Byzantine. This protocol tolerates at most 1.\n')
  expect(one.stdout).toMatch(/\nNodes never disagreed, and every value was decided\.\n$/)
  expect(one.code).toBe(exitCodes.fine)
  const two = await simulate('--protocol pbft --nodes 4 --liars 2 --seeds 10 --from 1')
  expect(two.stdout).toMatch(/for log slot \d+, node \d decided "value \d+" at \d+ ms, and node \d decided/)
  expect(two.stdout).toMatch(/\nNodes disagreed in \d+ seeds\.\n$/)
  expect(two.code).toBe(exitCodes.no)
})

test('a seed is drawn the same each time', async () => {
  const [first, again] = await Promise.all(
    [1, 2].map(() => simulate('--protocol three-phase --seed 3 --show')),
  )
  expect(first!.stdout).toContain('the network splits: ')
  expect(again).toEqual(first)
})

test('options that mean nothing here are refused', async () => {
  const cases = [
    ['--protocol two-phase --workload bank', '--workload applies only to whole clusters'],
    ['--protocol two-phase --nodes 1', 'needs at least 2 nodes, and --nodes is 1'],
    ['--protocol two-phase --seeds 100001', 'at most 100000 seeds'],
    ['--show', 'needs --protocol'],
    ['--liars 1', 'needs --protocol'],
    ['--protocol two-phase --liars 1', '--liars is for paxos and pbft'],
    ['--protocol pbft --liars 3', '4 nodes allow at most 2 liars'],
    ['--protocol raft --show one-lies', 'raft cannot show one-lies: use no-fault, leader-dies'],
    ['--protocol raft --show leader-dies --seeds 3', 'omit --seeds'],
    ['--protocol pbft --nodes 3 --show leader-dies', 'needs at least 4 nodes'],
  ] as const
  for (const [line, words] of cases) {
    const { code, stderr } = await simulate(line)
    expect(stderr).toContain(words)
    expect(code).toBe(exitCodes.usage)
  }
})

test('a short run is narrated step by step, with its one fault', async () => {
  const paxos = await simulate('--protocol paxos --show one-lies')
  expect(paxos.stdout).toContain('Node 1 (Byzantine) sent the decision to nodes 3 and 5: “B” for slot 1')
  expect(paxos.stdout).toMatch(/\nThe honest nodes disagree: their logs differ\.\n$/)
  expect(paxos.code).toBe(exitCodes.no)
  // Seven nodes tolerate two Byzantine nodes.
  const pbft = await simulate('--protocol pbft --nodes 7 --show two-lie')
  expect(pbft.stdout).toMatch(/\nAll honest nodes have the same log\.\n$/)
  expect(pbft.code).toBe(exitCodes.fine)
})
