import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { connectRemote } from '../../../src/cluster/client/remote/connect-remote.ts'
import { etcd } from '../../../src/entries/etcd.ts'
import { postgres } from '../../../src/entries/postgres.ts'
import type { KeyValueStore } from '../../../src/ports/key-value/key-value-store.ts'
import { ProcessCluster } from '../../../src/proof/clusters/processes/process-cluster.ts'
import { testSeeds } from '../../../src/proof/simulation/scenarios/testing/test-seeds.ts'
import { EtcdCluster, etcdPrograms, requireEtcd } from '../../support/servers/etcd-cluster.ts'
import { PostgresServer, requirePostgres } from '../../support/servers/postgres-server.ts'
import { realBacklogs } from '../backlogs/real-scenarios.ts'
import { realEnvironment } from '../harness/real-environment.ts'
import { keysOfJobs, keysOfSagas } from '../key-controls/real-scenarios.ts'
import { runSeed } from '../run-seed.ts'

const PATIENT = { timeout: 240_000 }
const seeds = testSeeds(process.env.DURE_SEED, [1])
const SCENARIOS = { keys_of_jobs: keysOfJobs, keys_of_sagas: keysOfSagas, backlogs: realBacklogs }
const names = Object.keys(SCENARIOS) as (keyof typeof SCENARIOS)[]
const cases = seeds.flatMap((seed) => names.map((name) => ({ name, seed })))
const TITLE = 'the guarantees of $name hold with seed $seed'

async function check(
  { name, seed }: (typeof cases)[number],
  open: () => Promise<KeyValueStore>,
): Promise<void> {
  const createEnvironment = () => realEnvironment(async () => ({ store: await open() }))
  const failure = await runSeed(seed, { createEnvironment, drawn: SCENARIOS[name], shrinkRuns: 0 })
  if (failure !== undefined) expect.fail(failure.report)
}

describe.runIf(requirePostgres()).concurrent('on PostgreSQL', PATIENT, () => {
  const server = new PostgresServer('max_connections = 400\n')
  beforeAll(() => server.start(), 60_000)
  afterAll(() => server[Symbol.asyncDispose]())

  test.for(cases)(TITLE, (each) =>
    check(each, () => postgres({ url: server.url, schema: `${each.name}_${each.seed}` }).open()),
  )
})

describe.runIf(requireEtcd()).concurrent('on etcd', PATIENT, () => {
  const cluster = new EtcdCluster({ program: etcdPrograms[0]!, size: 1 })
  beforeAll(() => cluster.start(), 60_000)
  afterAll(() => cluster[Symbol.asyncDispose]())

  test.for(cases)(TITLE, (each) =>
    check(each, () => etcd({ endpoints: cluster.endpoints, keyPrefix: `${each.name} ${each.seed}/` }).open()),
  )
})

// The queues and the saga have different names, so the scenarios of a seed can share a cluster.
describe.concurrent.for(seeds)('on a cluster, with seed %i', PATIENT, (seed) => {
  let cluster: ProcessCluster
  beforeAll(async () => {
    cluster = await ProcessCluster.start({ nodeCount: 3 })
  }, 60_000)
  afterAll(() => cluster[Symbol.asyncDispose]())

  test.for(cases.filter((each) => each.seed === seed))(TITLE, (each) =>
    check(each, async () => connectRemote({ addresses: cluster.addresses })),
  )
})
