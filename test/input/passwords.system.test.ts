import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { inspect } from 'node:util'
import { afterAll, expect, test } from 'vitest'
import { runInProcess } from '../../src/cli/testing/run-in-process.ts'
import { cassandra } from '../../src/entries/cassandra.ts'
import * as databases from '../../src/entries/databases.ts'
import { etcd } from '../../src/entries/etcd.ts'
import { open, sendTraces, webhook } from '../../src/entries/index.ts'
import { kafka } from '../../src/entries/kafka.ts'
import { postgres } from '../../src/entries/postgres.ts'
import { createLog } from '../../src/server/log/log.ts'
import { parseNodeArguments } from '../../src/server/process/node-arguments.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'

/** Every address below leads here, to a server that hangs up. */
const server = createServer((socket) => socket.destroy()).listen(0, '127.0.0.1')
await once(server, 'listening')
const host = `127.0.0.1:${(server.address() as AddressInfo).port}`
const directory = temporaryDirectory('passwords')
const dure = await open({ directory })
afterAll(async () => {
  await dure.close()
  server.close()
})

const SECRET = /S3C|R3T/i
const passwords = ['', '@', '/', '#', '?', ':', ' ', ',', '%', '@ ', '@x/', 'x'.repeat(80)].map(
  (part) => `S3C${part}R3T`,
)
const addresses = [
  ...[...passwords, '12#R3T'].flatMap((password) => [
    `postgres://app:${password}@${host}/shop`,
    `mariadb://app:${password}@${host}/shop`,
    `htp://app:${password}@${host}`,
    `app:${password}@${host}`,
  ]),
  `postgres://app@${host}/shop?password=S3CR3T`,
  `host=127.0.0.1 password='S3C R3T' dbname=shop`,
  `Server=127.0.0.1;Password=S3CR3T;`,
]
const timeoutMs = 50
const good = `postgres://app@${host}/shop`

async function openAndRead(options: Parameters<typeof open>[0]): Promise<void> {
  const opened = await open(options)
  await opened.cursor({ timeoutMs }).finally(() => opened.close({ timeoutMs: 0 }))
}

/** The address has the type `never`, because most of these calls put it where it does not belong. */
const slips: Readonly<Record<string, (address: never) => unknown>> = {
  'open(address)': (address) => open(address),
  'open: engine': (engine) => open({ engine }),
  'open: connect': (connect) => open({ connect }),
  'open: connect, in a list': (address) => openAndRead({ connect: [address] }),
  'open: token': (token) => open({ connect: [host], token }),
  'open: events': (events) => open({ connect: [host], events }),
  'open: logger': (logger) => open({ connect: [host], logger }),
  'postgres(address)': (address) => postgres(address),
  'postgres: url': (url) => openAndRead({ engine: postgres({ url }) }),
  'postgres: replicas': (replicas) => postgres({ url: good, replicas }),
  'postgres: schema': (schema) => postgres({ url: good, schema }),
  'etcd: endpoints': (endpoints) => etcd({ endpoints }),
  'etcd: endpoints, in a list': (address) => openAndRead({ engine: etcd({ endpoints: [address] }) }),
  'kafka(address)': (address) => kafka(address),
  'kafka: brokers': (brokers) => kafka({ brokers }),
  'kafka: brokers, in a list': (address) => kafka({ brokers: [address] }),
  'cassandra: endpoints': (endpoints) => cassandra({ endpoints }),
  'cassandra: endpoints, in a list': (address) => cassandra({ endpoints: [address] }),
  'cassandra: keyspace': (keyspace) => cassandra({ endpoints: [host], keyspace }),
  'databases(address)': (address) => dure.databases(address),
  'databases: replicas': (replicas) => dure.databases({ primary: good, replicas }),
  'databases: one server twice': (primary) => dure.databases({ primary, replicas: [primary] }),
  'databases: shards': (shards) => dure.databases({ shards }),
  'databases: shards, in a list': (address) => dure.databases({ shards: [address] as never }),
  'databases: a shard': (address) => dure.databases({ shards: { [address]: 'a' } }),
  'databases: joined': (shop) =>
    dure.databases({ shop, bank: databases.postgres(good) }).transact(async () => {}),
  'a database of PostgreSQL': (address) =>
    dure.databases({ shop: databases.postgres(address) }).transact(({ shop }) => shop.query('select 1', [])),
  'a database of MariaDB': (address) =>
    dure.databases({ shop: databases.mariadb(address) }).transact(({ shop }) => shop.query('select 1', [])),
  webhook: (address) => webhook(address),
  'webhook, as a URL': (address) => webhook(URL.canParse(address) ? new URL(address) : address),
  'sendTraces(address)': (address) => sendTraces(address),
  'sendTraces: url': (url) => sendTraces({ service: 'shop', url }),
  keyspace: (name) => dure.keyspace(name),
  queue: (name) => dure.queue(name),
  topic: (name) => dure.topic(name),
  saga: (name) => dure.saga(name, () => {}),
  'projection: into': (into) =>
    dure.projection('rows', { from: dure.topic('a'), version: 1, into, create() {}, handle() {} }),
  'dure node': (address) => parseNodeArguments([address]),
  'dure node --members': (address) =>
    parseNodeArguments(['--node-id=1', '--cluster-id=a', `--directory=${directory}`, '--members', address]),
}

test.for(Object.entries(slips))('no password is in the error of %s', async ([, slip]) => {
  const errors = await Promise.all(
    addresses.map(async (address) => {
      try {
        await slip(address as never)
        return []
      } catch (error) {
        return [inspect(error, { depth: null })]
      }
    }),
  )
  expect(errors.flat()).not.toEqual([])
  expect(errors.flat().filter((shown) => SECRET.test(shown))).toEqual([])
})

test.for([
  'ADDRESS',
  'status ADDRESS',
  'status --connect ADDRESS',
  'status --connect=ADDRESS',
  'status --url=ADDRESS',
  'list --postgres ADDRESS',
  'list --postgres ADDRESS --json',
  'list --engine ADDRESS',
  'list --etcd ADDRESS',
  'list --cassandra ADDRESS',
  'keyspace copy rows --to ADDRESS',
  'list --directory ADDRESS',
  'topic list --kafka ADDRESS',
  'database status ADDRESS',
  'database pending ADDRESS --directory DIRECTORY',
])('no password is in the output of dure %s', async (line) => {
  const outputs = await Promise.all(
    addresses.map(async (address) => {
      const args = line
        .split(' ')
        .map((word) => word.replace('ADDRESS', address).replace('DIRECTORY', directory))
      const { stdout, stderr } = await runInProcess([...args, '--timeout-ms', String(timeoutMs)])
      return stdout + stderr
    }),
  )
  expect(outputs.filter((output) => SECRET.test(output))).toEqual([])
})

test('no password is in the log of a node', () => {
  const lines: string[] = []
  const log = createLog({ write: (line) => lines.push(line) })
  const address = addresses[0]!
  log.error('failed', { address, error: new Error(`at ${address}`, { cause: new Error(address) }) })
  expect(lines.join()).not.toMatch(SECRET)
  expect(JSON.parse(lines[0]!).address).toBe(`postgres://app:***@${host}/shop`)
})
