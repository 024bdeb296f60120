import { execFile } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { createConnection, type RowDataPacket } from 'mysql2/promise'
import { freePorts } from '../../src/proof/clusters/free-ports.ts'
import { OwnedProcess } from '../../src/proof/clusters/processes/owned-process.ts'
import { waitFor } from '../../src/proof/clusters/wait-for.ts'
import { asNobody, chownToNobody } from '../../src/runtime/node/programs/as-nobody.ts'
import { hasPrerequisite } from '../suites/prerequisite.ts'

const START_MS = 120_000
/** Not logged, so that no replica has a transaction of its own. */
const USERS = `set sql_log_bin = 0;
create database if not exists app;
create user if not exists app@'127.0.0.1', root@'127.0.0.1';
grant all on app.* to app@'127.0.0.1';
grant all on *.* to root@'127.0.0.1';
`

const [VARIABLE, PACKAGE] =
  process.env.DURE_MYSQL_OLDEST === '1' ? ['MYSQL_OLDEST', 'mysql-server=8.0'] : ['MYSQL', 'mysql-server']

export const requireMysql = (): boolean =>
  hasPrerequisite({
    name: 'MySQL',
    isPresent: process.env[VARIABLE] !== undefined,
    remedy: `micromamba create -p DIR -c conda-forge ${PACKAGE}, and set ${VARIABLE}=DIR/bin`,
  })

/** Three MySQL servers, numbered from 0. The first is the initial primary, and the others replicate by GTID. */
export class MysqlServers {
  readonly #directory = mkdtempSync(join(tmpdir(), 'dure-mysql-'))
  readonly #processes: OwnedProcess[] = []
  #ports: readonly number[] = []

  get urls(): readonly string[] {
    return this.#ports.map((port) => `mysql://app@127.0.0.1:${port}/app`)
  }

  async start(): Promise<void> {
    chownToNobody(this.#directory)
    writeFileSync(join(this.#directory, 'users.sql'), USERS)
    this.#ports = await freePorts(3)
    for (const node of this.#ports.keys()) await this.#start(node)
    await this.promote(0, [1, 2])
  }

  /** Makes a server writable, and the source of `replicas`. */
  async promote(node: number, replicas: readonly number[]): Promise<void> {
    await this.query(node, 'stop replica; reset replica all; set global read_only = 0')
    const source = `source_host = '127.0.0.1', source_port = ${this.#ports[node]}, source_user = 'root'`
    for (const replica of replicas) {
      await this.query(
        replica,
        `stop replica; change replication source to ${source}, source_auto_position = 1, get_source_public_key = 1; start replica`,
      )
    }
  }

  /** Waits until `replicas` have applied all that `source` has. */
  async catchUp(source: number, replicas: readonly number[]): Promise<void> {
    const [row] = await this.query(source, 'select @@global.gtid_executed as executed')
    for (const replica of replicas)
      await this.query(replica, `do wait_for_executed_gtid_set('${row!.executed}')`)
  }

  /** Runs statements as the administrator. */
  async query(node: number, text: string): Promise<RowDataPacket[]> {
    const port = this.#ports[node]!
    const connection = await createConnection({
      host: '127.0.0.1',
      port,
      user: 'root',
      multipleStatements: true,
    })
    try {
      return (await connection.query<RowDataPacket[]>(text))[0]
    } finally {
      await connection.end()
    }
  }

  kill(node: number): Promise<void> {
    return this.#processes[node]!.kill()
  }

  async close(): Promise<void> {
    await Promise.all(this.#processes.map((process) => process.kill()))
    rmSync(this.#directory, { recursive: true, force: true })
  }

  async #start(node: number): Promise<void> {
    const mysqld = join(process.env[VARIABLE]!, 'mysqld')
    const data = join(this.#directory, String(node))
    // A server that starts deletes all temporary tables in its `tmpdir`.
    const temporary = mkdtempSync(`${data}-tmp-`)
    chownToNobody(temporary)
    const common = [
      '--no-defaults',
      `--datadir=${data}`,
      `--tmpdir=${temporary}`,
      '--innodb-buffer-pool-size=16M',
      '--innodb-redo-log-capacity=8M',
      '--performance-schema=OFF',
    ]
    await promisify(execFile)(...asNobody(mysqld, [...common, '--initialize-insecure']))
    const [program, args] = asNobody(mysqld, [
      ...common,
      `--socket=${data}.socket`,
      `--init-file=${join(this.#directory, 'users.sql')}`,
      `--port=${this.#ports[node]}`,
      '--bind-address=127.0.0.1',
      '--mysqlx=OFF',
      '--skip-name-resolve',
      `--server-id=${node + 1}`,
      '--gtid-mode=ON',
      '--enforce-gtid-consistency=ON',
      '--read-only=1',
      '--log-bin-trust-function-creators=1',
    ])
    const server = new OwnedProcess({ program, args, logPath: `${data}.log`, onDeath: () => undefined })
    this.#processes.push(server)
    server.start()
    await waitFor(`MySQL ${node}`, START_MS, () => this.query(node, 'select 1'))
  }
}
