import type { Dure } from 'dure'
import mysql2 from 'mysql2/promise'
import { mysqlPools, mysqlShards, type Setup } from './servers.ts'

/** Uses running MySQL servers, the first of which is the primary. It creates its own databases, and drops them. */
export async function onMysql(dure: Dure, given: readonly string[]): Promise<Setup> {
  const prefix = `dure_example_${crypto.randomUUID().slice(0, 8)}`
  await using starting = new AsyncDisposableStack()
  const admin = starting.adopt(await mysql2.createConnection(given[0]!), (connection) => connection.end())
  const created = starting.use(new AsyncDisposableStack())

  async function create(name: string): Promise<string[]> {
    const database = `${prefix}_${name}`
    await admin.query(`create database ${database} character set utf8mb4`)
    created.defer(async () => void (await admin.query(`drop database ${database}`)))
    const [[written]] = await admin.query<mysql2.RowDataPacket[]>('select @@global.gtid_executed as gtids')
    for (const replica of given.slice(1)) await waitForReplica(replica, written!.gtids)
    return given.map((url) => Object.assign(new URL(url), { pathname: `/${database}` }).href)
  }

  const urls = await create('shop')
  return {
    servers: Object.assign(starting.move(), { urls }),
    ...mysqlPools(dure, 'mysql', urls),
    async sharded(names, mapName = 'default') {
      const shards: Record<string, { primary: string; replicas: string[] }> = {}
      for (const name of names) {
        const [primary, ...replicas] = await create(name)
        shards[name] = { primary: primary!, replicas }
      }
      return mysqlShards(dure.databases({ kind: 'mysql', name: mapName, shards }), 'utf8mb4_0900_bin')
    },
  }
}

async function waitForReplica(url: string, gtids: string): Promise<void> {
  const replica = await mysql2.createConnection(url)
  const [[result]] = await replica
    .query<mysql2.RowDataPacket[]>('select wait_for_executed_gtid_set(?, 30) as late', [gtids])
    .finally(() => replica.end())
  if (result!.late)
    throw new Error(`${new URL(url).host} did not catch up with the primary within 30 seconds`)
}
