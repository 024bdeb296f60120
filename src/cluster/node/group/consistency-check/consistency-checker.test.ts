import { expect, test } from 'vitest'
import { logIndex, nodeId } from '../../../../foundation/ids.ts'
import type { Runtime } from '../../../../runtime/runtime.ts'
import { Simulation } from '../../../../runtime/simulated/simulation.ts'
import { commit, Machine, put } from '../../state-machine/testing/machine.ts'
import type { ChecksumVerdict } from './checksum-verdicts.ts'
import { ConsistencyChecker } from './consistency-checker.ts'

test('a difference that nobody decides is told until that part of the rows was compared again', () => {
  const world = new Simulation({ seed: 1 })
  let runtime: Runtime | undefined
  world.spawn('node', { promises: false }).start((own) => (runtime = own))
  world.run({ untilMs: 0 })
  const machine = new Machine()
  machine.apply(commit({ operations: [put('a', '1'), put('b', '1')] }))

  const verdicts: ChecksumVerdict[] = ['undecided', 'same', 'same', 'same']
  const told: boolean[] = []
  let index = 1
  const comparison = new ConsistencyChecker({
    runtime: runtime!,
    self: nodeId(1),
    table: machine.tableOf([]),
    intervalMs: 1_000,
    isPossible: () => true,
    // Limit each comparison to one row, so that one pass over the table takes two comparisons.
    propose: (command) => comparison.compare({ ...command, bytesMax: 1 }, logIndex(++index)),
    report: (_, judged) => {
      judged(verdicts.shift()!)
      told.push(comparison.isUndecided)
    },
    isDifferent: () => expect.unreachable(),
  })
  comparison.start()
  world.runUntil(() => verdicts.length === 0, { withinMs: 10_000 })
  comparison.close()
  expect(told).toEqual([true, true, true, false])
})
