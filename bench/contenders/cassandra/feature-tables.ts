import driver, { type Client } from 'cassandra-driver'
import { encodeKey } from '../../../src/blocks/keyspace/key-codec.ts'
import { entityOf } from '../../../src/engines/cassandra/entities.ts'
import { WHERE_KEY } from '../../../src/engines/cassandra/rows.ts'
import { cassandra } from '../../../src/entries/cassandra.ts'
import { open } from '../../../src/entries/index.ts'
import { waitFor } from '../../../src/proof/clusters/wait-for.ts'

export const FEATURES: readonly string[] = Array.from({ length: 20 }, (_, i) => `feature-${10 + i}`)
const KEYSPACE = 'features'
const SEPARATOR = '/'
const PATIENTLY = { timeoutMs: 120_000 }
const BATCHES_IN_FLIGHT = 32
const PREPARED = { prepare: true, consistency: driver.types.consistencies.one }

/** A table of numeric features, with one partition for each entity. */
export interface FeatureTable extends AsyncDisposable {
  /** As `keyspace.table`. */
  readonly name: string
  /** The statement that stores one feature. */
  write(entity: string, feature: string, value: number): { query: string; params: unknown[] }
  get(entity: string, feature: string): Promise<number | undefined>
  list(entity: string): Promise<readonly unknown[]>
}

export const entityName = (index: number): string => `user-${10_000_000 + index}`

export const plainClient = (endpoints: readonly string[]): Client =>
  new driver.Client({
    contactPoints: [...endpoints],
    localDataCenter: 'datacenter1',
    socketOptions: { readTimeout: PATIENTLY.timeoutMs },
  })

/** A last-write-wins table with `partitionAt`, which is read through a keyspace. */
export async function dureTable(endpoints: readonly string[], keyspace: string): Promise<FeatureTable> {
  const engine = cassandra({ endpoints, keyspace, copies: 1, write: 1, read: 1, partitionAt: SEPARATOR })
  const dure = await open({ engine })
  const features = dure.keyspace<number>(KEYSPACE, { consistency: 'eventual' })
  // The first call creates the table.
  await features.get('none', PATIENTLY)
  const query = `update ${keyspace}.items using timestamp ? set value = ?, version = ? ${WHERE_KEY}`
  let version = 0
  return {
    name: `${keyspace}.items`,
    write(entity, feature, value) {
      const key = Buffer.from(encodeKey(KEYSPACE, `${entity}${SEPARATOR}${feature}`))
      version = Math.max(version + 1, Date.now() * 1_000)
      return { query, params: [version, Buffer.from(`${value}`), version, entityOf(key, SEPARATOR), key] }
    },
    get: async (entity, feature) => (await features.get(`${entity}${SEPARATOR}${feature}`, PATIENTLY)).value,
    list: (entity) => Array.fromAsync(features.list({ ...PATIENTLY, prefix: `${entity}${SEPARATOR}` })),
    [Symbol.asyncDispose]: () => dure.close(),
  }
}

/** The table that one would write by hand, which is read with the driver alone. */
export async function plainTable(endpoints: readonly string[], keyspace: string): Promise<FeatureTable> {
  const [client, name] = [plainClient(endpoints), `${keyspace}.features`]
  await client.execute(
    `create keyspace if not exists ${keyspace} with replication = { 'class': 'NetworkTopologyStrategy', 'datacenter1': 1 }`,
  )
  await client.execute(
    `create table if not exists ${name} (entity text, feature text, value double, primary key (entity, feature))`,
  )
  const query = `insert into ${name} (entity, feature, value) values (?, ?, ?)`
  const selectOne = `select value from ${name} where entity = ? and feature = ?`
  const selectAll = `select feature, value from ${name} where entity = ?`
  return {
    name,
    write: (...params) => ({ query, params }),
    get: async (...params) => (await client.execute(selectOne, params, PREPARED)).first()?.value,
    list: async (entity) => (await client.execute(selectAll, [entity], PREPARED)).rows,
    [Symbol.asyncDispose]: () => client.shutdown(),
  }
}

/** Writes random values of six digits, with one batch for each entity, because single writes would take far longer. */
export async function fillTable(client: Client, table: FeatureTable, entities: number): Promise<void> {
  let next = 0
  const send = async (): Promise<void> => {
    while (next < entities) {
      const entity = entityName(next++)
      const writes = FEATURES.map((each) => table.write(entity, each, Math.floor(Math.random() * 1e6) / 1e6))
      await waitFor('Cassandra to store a batch', PATIENTLY.timeoutMs, () =>
        client.batch(writes, { ...PREPARED, logged: false }),
      )
    }
  }
  await Promise.all(Array.from({ length: BATCHES_IN_FLIGHT }, send))
}
