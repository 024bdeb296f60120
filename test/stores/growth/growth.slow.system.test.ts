// `DURE_SEED=7` or `DURE_SEED=1-10` selects other sequences.
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest'
import { testSeeds } from '../../../src/proof/simulation/scenarios/testing/test-seeds.ts'
import { requirePostgres, runPostgresProgram } from '../../support/servers/postgres-server.ts'
import { isLong } from '../../support/size.ts'
import { MISSING_ORDERS } from './audit.ts'
import { ReplicatedServer } from './replicated-server.ts'
import { drawSequence, type Fault, SERVERS, STAGES } from './sequence.ts'
import { SequenceRunner } from './sequence-runner.ts'

/** Chosen for what its sequence has, which the first test lists. */
const CI_SEED = 1_894_937
/** This range has the faults that expose both mutants. */
const LONG_SEEDS = [CI_SEED, ...Array.from({ length: 29 }, (_, i) => i + 3)]
const LAGGING_TARGET: Fault = { kind: 'failover', at: 'start', side: 'target' }

const movesOf = (seeds: readonly number[]) => seeds.flatMap(drawSequence).filter((step) => 'fault' in step)

test('the sequence of CI has the main faults', () => {
  for (const step of [
    { fault: { kind: 'kill movers', at: ['opening'] } },
    { fault: { kind: 'kill movers', at: ['cleaning'] } },
    { fault: { kind: 'kill server', at: 'copying', side: 'target' } },
    { fault: expect.objectContaining({ kind: 'migration' }) },
    { fault: LAGGING_TARGET },
    { kind: 'prune' },
    { kind: 'outage' },
    { kind: 'restore', side: 'source', connectsFirst: true },
  ])
    expect(drawSequence(CI_SEED)).toContainEqual(expect.objectContaining(step))
})

test('the long sequences kill a mover at every stage', () => {
  const stages = movesOf(LONG_SEEDS).flatMap(({ fault }) => (fault.kind === 'kill movers' ? fault.at : []))
  expect(new Set(stages)).toEqual(new Set(STAGES))
})

describe.runIf(requirePostgres())('stores under jobs, events and sagas', { timeout: 900_000 }, () => {
  const servers: Record<string, ReplicatedServer> = {}
  beforeAll(async () => {
    // `testPostgres` would prefer its embedded server, which may be newer than `pg_dump`.
    vi.stubEnv('POSTGRES', runPostgresProgram('pg_config', ['--bindir']).trim())
    for (const name of SERVERS) servers[name] = await ReplicatedServer.start()
    vi.unstubAllEnvs()
  }, 180_000)
  afterAll(() => Promise.all(Object.values(servers).map((server) => server.close())), 60_000)

  test.for(testSeeds(process.env.DURE_SEED, isLong ? LONG_SEEDS : [CI_SEED]))(
    'lose only the commits that PostgreSQL loses, and have each effect once: seed %i',
    async (seed) => {
      const runner = await SequenceRunner.start(servers)
      for (const step of drawSequence(seed)) await runner.run(step)
      await runner.finish()
    },
  )

  test.runIf(isLong).for([
    ['empties the source at once', LAGGING_TARGET],
    ['omits the seal', { kind: 'stall', at: 'verifying' }],
  ] as const)('fail the audit with a mutant that %s', async ([mutant, fault]) => {
    expect(movesOf(LONG_SEEDS).map((move) => move.fault)).toContainEqual(fault)
    const step = { kind: 'move', store: 0, distance: 1, acceptDifferences: false, fault } as const
    const runner = await SequenceRunner.start(servers, mutant)
    await expect(runner.run(step)).rejects.toThrow(MISSING_ORDERS)
  })
})
