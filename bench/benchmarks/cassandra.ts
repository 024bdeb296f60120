import { join } from 'node:path'
import { cassandra as cassandraEngine } from '../../src/entries/cassandra.ts'
import { type Keyspace, open } from '../../src/entries/index.ts'
import { CassandraCluster, findCassandra } from '../contenders/cassandra/cassandra-cluster.ts'
import { DureContender } from '../contenders/dure/dure-contender.ts'
import { CannotRun, type Report, type Settings } from './benchmark.ts'
import { type Pairing, sideBySide } from './side-by-side.ts'

const KEYS = 2_048
const IN_FLIGHT = 64
const VALUE = 'x'.repeat(100)
const PATIENTLY = { timeoutMs: 60_000 }

const anyKey = (): string => `key-${Math.floor(Math.random() * KEYS)}`
const calls = {
  put: (keyspace: Keyspace<string>) => keyspace.put(anyKey(), VALUE, PATIENTLY),
  get: (keyspace: Keyspace<string>) => keyspace.get(anyKey(), PATIENTLY),
}

/** Compares leaderless keyspaces with Cassandra, each with three nodes and three replicas. */
export async function cassandra(settings: Settings): Promise<Report> {
  const jars = findCassandra()
  if (jars === undefined)
    throw new CannotRun('Cassandra was not found: docs/stores/cassandra.md says how to set CASSANDRA_HOME')
  await using cleanup = new AsyncDisposableStack()
  const theirs = cleanup.use(
    await CassandraCluster.start({ jars, directory: join(settings.directory, 'cassandra') }),
  )
  const ours = new DureContender({ directory: join(settings.directory, 'leaderless') })
  cleanup.defer(() => ours.stop())
  await ours.start()
  const dure = cleanup.use(await open({ connect: ours.target.addresses }))
  const pairings: Pairing[] = []
  for (const count of [1, 2]) {
    const name = `quorum-${count}`
    const quorums = { copies: 3, write: count, read: count }
    await dure.createKeyspace(name, quorums, PATIENTLY)
    const other = cleanup.use(
      await open({ engine: cassandraEngine({ endpoints: theirs.endpoints, ...quorums }) }),
    )
    const onDure = await filled(dure.keyspace<string>(name))
    const onCassandra = await filled(other.keyspace<string>(name, { consistency: 'eventual' }))
    for (const operation of settings.operations) {
      pairings.push({
        name: `${operation}, W ${count} R ${count}`,
        inFlight: IN_FLIGHT,
        sides: [
          { store: 'dure', pids: ours.pids, call: () => calls[operation](onDure) },
          {
            store: 'cassandra',
            pids: theirs.pids,
            call: () => calls[operation](onCassandra),
            warmsUpSlowly: true,
          },
        ],
      })
    }
  }
  return await sideBySide({ benchmark: 'cassandra', pairings, goal: 3, firstLoadMs: 2_000 }, settings)
}

async function filled(keyspace: Keyspace<string>): Promise<Keyspace<string>> {
  for (let first = 0; first < KEYS; first += IN_FLIGHT) {
    await Promise.all(
      Array.from({ length: IN_FLIGHT }, (_, i) => keyspace.put(`key-${first + i}`, VALUE, PATIENTLY)),
    )
  }
  return keyspace
}
