import { join } from 'node:path'
import { type TestMariadb, testMariadb } from '../../../src/proof/clusters/mariadb/test-mariadb.ts'
import { hasPrerequisite } from '../prerequisite.ts'
import { requireMariadb } from './mariadb-server.ts'
import { MysqlServers } from './mysql-servers.ts'

/** A running primary and its replicas, of MariaDB or MySQL. */
export type Servers = Pick<TestMariadb, keyof TestMariadb>

export interface TestedServer {
  readonly name: 'MariaDB' | 'MySQL'
  readonly kind: 'mariadb' | 'mysql'
  readonly isMysql: boolean
  readonly isInstalled: () => boolean
  readonly start: (options?: { readonly replicas?: number }) => Promise<Servers>
}

const mariadb: TestedServer = {
  name: 'MariaDB',
  kind: 'mariadb',
  isMysql: false,
  isInstalled: requireMariadb,
  start: testMariadb,
}

const mysqlIn = (variable: string, server: string): TestedServer => ({
  name: 'MySQL',
  kind: 'mysql',
  isMysql: true,
  isInstalled: () =>
    hasPrerequisite({
      name: 'MySQL',
      isPresent: process.env[variable] !== undefined,
      remedy: `export $(.ci/install-servers ${server}), or name the directory of mysqld in ${variable}`,
      requiredBy: 'DURE_MYSQL',
    }),
  start: ({ replicas = 0 } = {}) => MysqlServers.begin(join(process.env[variable]!, 'mysqld'), replicas),
})

const newestMysql = mysqlIn('MYSQL', 'mysql')
const oldestMysql = mysqlIn('MYSQL_OLDEST', 'mysql-oldest')

function chosen(version: string | undefined): TestedServer {
  if (version === undefined) return mariadb
  if (version === 'newest') return newestMysql
  if (version === 'oldest') return oldestMysql
  throw new Error(`DURE_ON_MYSQL must be newest or oldest; got "${version}"`)
}

/** The server of the MariaDB suites: MariaDB, or MySQL if `DURE_ON_MYSQL` is `newest` or `oldest`. */
export const tested = chosen(process.env.DURE_ON_MYSQL)

/** The server of the tests that run only on MySQL: 8.0, unless `DURE_ON_MYSQL` is `newest`. */
export const testedMysql = tested.isMysql ? tested : oldestMysql

/** Creates `administrator`, which has every privilege and, unlike `root`, no password. */
export async function addAdministrator(servers: Servers): Promise<void> {
  await servers.query('1', "create user administrator@'127.0.0.1'")
  await servers.query('1', "grant all on *.* to administrator@'127.0.0.1'")
  await catchUp(servers, servers.nodes.slice(1))
}

/** Waits until `replicas` have applied everything that the primary has written. */
export async function catchUp(servers: Servers, replicas: readonly string[]): Promise<void> {
  const [position, wait] =
    servers instanceof MysqlServers
      ? ['gtid_executed', 'wait_for_executed_gtid_set']
      : ['gtid_binlog_pos', 'master_gtid_wait']
  const [last] = await servers.query(await servers.leader(), `select @@global.${position} as at`)
  for (const replica of replicas) await servers.query(replica, `do ${wait}('${last!.at}')`)
}
