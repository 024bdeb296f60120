import { resolve } from 'node:path'
import { expect, test } from 'vitest'
import { runInProcess } from '../../src/cli/testing/run-in-process.ts'
import { isLong } from '../support/size.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'

const directory = temporaryDirectory('our-node')

const AVAILABILITY_MIN = 0.1
const RUNS_MAX = 3

/** Requires a valid history, and returns the fraction of the calls that were acknowledged. */
async function passUnderFaults(workload: string): Promise<number> {
  const { code, stdout } = await runInProcess([
    'maelstrom',
    'test',
    '--workload',
    workload,
    '--bin',
    process.execPath,
    '--json',
    '--store',
    directory,
    '--time-limit',
    '10',
    '--rate',
    '50',
    '--concurrency',
    '2n',
    '--nemesis',
    'partition,kill,pause',
    '--nemesis-interval',
    '1.5',
    '--',
    resolve('src/cli/main.ts'),
    'maelstrom',
    'node',
  ])
  const { verdict, summary, problems, availability } = JSON.parse(stdout)
  expect([code, verdict, problems, summary]).toEqual([0, 'valid', [], summary])
  return availability.found
}

/** Five processes, each with its own disk. `dure-node.sim.test.ts` runs the same on virtual time. */
test.for(isLong ? ['lin-kv', 'txn-list-append'] : ['txn-list-append'])(
  'our own store passes %s under cuts, kills and pauses, as processes',
  async (workload) => {
    let availability = 0
    // On a busy machine, killed nodes return so late that a run may check too few calls.
    for (let run = 0; run < RUNS_MAX && availability <= AVAILABILITY_MIN; run++)
      availability = await passUnderFaults(workload)
    expect(availability).toBeGreaterThan(AVAILABILITY_MIN)
  },
)
