import type { Client, QueryOptions } from 'cassandra-driver'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { checkNodeCount, localHosts, nodeCount } from './node-count.ts'
import type { Settings } from './options.ts'

const FIND_KEYSPACE = 'select replication from system_schema.keyspaces where keyspace_name = ?'
const FIND_TABLE = "select comment from system_schema.tables where keyspace_name = ? and table_name = 'items'"

const quoted = (text: string): string => `'${text.replaceAll("'", "''")}'`

/**
 * The table's comment, by which a client with other options is rejected. Other partitions would hide existing
 * keys, plain writes must not be mixed with lightweight transactions, and the Paxos quorums of all clients must overlap.
 */
function layoutOf({ buckets, partitionAt, levels, localQuorum, dataCenter }: Settings): string {
  const strong = localQuorum ? `strong in ${dataCenter}` : 'strong'
  const partitions =
    partitionAt === undefined ? `${buckets} buckets` : `partitionAt ${JSON.stringify(partitionAt)}`
  return `dure 1: ${partitions}, ${levels === undefined ? strong : 'newest write stays'}`
}

const createKeyspace = ({ keyspace, dataCenter, copies }: Settings): string =>
  `create keyspace if not exists "${keyspace}"
  with replication = { 'class': 'NetworkTopologyStrategy', ${quoted(dataCenter)}: ${copies} }`

const createTable = (settings: Settings): string =>
  `create table if not exists ${settings.table}
  (bucket ${settings.partitionAt === undefined ? 'int' : 'blob'}, key blob, value blob, version bigint, writers blob, primary key (bucket, key))
  with comment = ${quoted(layoutOf(settings))}`

/** The statements that `prepareSchema` runs on an empty cluster, as a script. */
export const schemaCql = (settings: Settings): string =>
  `${createKeyspace(settings)};\n\n${createTable(settings)};\n`

/**
 * Routes a statement to the node on which all clients of a data center create the schema. `if not exists` is atomic
 * only within a node: two nodes would each create the table, under different ids.
 */
function onSchemaNode(client: Client, settings: Settings): QueryOptions {
  const hosts = localHosts(client, settings).filter((host) => host.isUp())
  const [host] = hosts.sort((a, b) => (a.address < b.address ? -1 : 1))
  return host === undefined ? {} : { host }
}

/** Whether the table exists, even if some nodes have not learned of it yet. */
export async function hasTable(client: Client, settings: Settings): Promise<boolean> {
  return (await client.execute(FIND_TABLE, [settings.keyspace], onSchemaNode(client, settings))).rowLength > 0
}

/**
 * Creates the keyspace and the table if they are missing, and refuses ones that do not fit the settings. Returns the
 * number of replicas from which quorums are formed.
 */
export async function prepareSchema(client: Client, settings: Settings): Promise<number> {
  const { keyspace, table } = settings
  /** Look the keyspace or table up before creating it, so that a user needs no CREATE permission if it exists. */
  const findOrMake = async (select: string, create: () => string) => {
    const find = async (options: QueryOptions) => (await client.execute(select, [keyspace], options)).first()
    const route = onSchemaNode(client, settings)
    const found =
      (await find({})) ??
      (await find(route)) ??
      (await client.execute(create(), [], route).then(() => find(route)))
    if (found === null) throw new Error(`the table ${table} has not propagated to all nodes yet`)
    return found
  }

  if (settings.partitionAt !== undefined) await checkPartitioner(client)
  const { replication } = await findOrMake(FIND_KEYSPACE, () => {
    // Refuse before creating the keyspace, whose replication factor would then rule out the remedy.
    checkNodeCount(settings, localHosts(client, settings).length)
    return createKeyspace(settings)
  })
  const replicas = countReplicas(replication, settings)
  checkNodeCount(settings, nodeCount(client, settings))

  const layout = layoutOf(settings)
  const { comment } = await findOrMake(FIND_TABLE, () => createTable(settings))
  if (comment !== layout) {
    refuseArgument(
      `the options specify "${layout}", but the table ${table} was created as "${comment}"`,
      'pass the original buckets, partitionAt, write, read, localQuorum and dataCenter, or name another keyspace and fill it with dure keyspace copy',
    )
  }
  return replicas
}

/** A scan divides the tokens of this partitioner, which is Cassandra's default. */
async function checkPartitioner(client: Client): Promise<void> {
  const { partitioner } = (await client.execute('select partitioner from system.local')).first()
  if (partitioner.endsWith('Murmur3Partitioner')) return
  refuseArgument(
    `partitionAt needs the Murmur3Partitioner, and the cluster has ${partitioner}`,
    'use buckets',
  )
}

/** Refuses fewer replicas than `copies`. More are fine, so that programs still start after the factor was raised. */
function countReplicas(replication: Readonly<Record<string, string>>, settings: Settings): number {
  const { keyspace, copies, dataCenter, localQuorum } = settings
  const { class: _strategy, ...factors } = replication
  const counting = localQuorum ? [factors[dataCenter] ?? '0'] : Object.values(factors)
  const replicas = counting.reduce((sum, factor) => sum + Number(factor), 0)
  if (replicas >= copies) return replicas
  const where = localQuorum ? ` in the data center ${dataCenter}` : ''
  const advice = replicas > 0 ? `pass copies: ${replicas}` : 'use NetworkTopologyStrategy with replicas there'
  return refuseArgument(
    `copies is ${copies}, and the Cassandra keyspace ${keyspace} has the replication factor ${replicas}${where}`,
    `${advice}, raise the replication factor, or name another keyspace`,
  )
}
