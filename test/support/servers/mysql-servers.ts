import { execFile } from 'node:child_process'
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { crc32 } from 'node:zlib'
import { createConnection, type RowDataPacket } from 'mysql2/promise'
import { freePorts } from '../../../src/proof/clusters/free-ports.ts'
import { OwnedProcess } from '../../../src/proof/clusters/processes/owned-process.ts'
import { waitFor } from '../../../src/proof/clusters/wait-for.ts'
import { asNobody, chownToNobody } from '../../../src/runtime/node/programs/as-nobody.ts'
import { temporaryDirectory } from '../temporary-directory.ts'

const START_MS = 120_000
/** Not logged, so that no replica has a transaction of its own. */
const USERS = `set sql_log_bin = 0;
create database if not exists app;
create user if not exists app@'127.0.0.1', root@'127.0.0.1';
grant all on app.* to app@'127.0.0.1';
grant xa_recover_admin, replication client on *.* to app@'127.0.0.1';
grant all on *.* to root@'127.0.0.1' with grant option;
`

const run = (program: string, args: string[]) => promisify(execFile)(...asNobody(program, args))

const optionsFor = (directory: string): string[] => [
  '--no-defaults',
  `--datadir=${join(directory, 'data')}`,
  // A server that starts deletes all temporary tables in its `tmpdir`.
  `--tmpdir=${directory}`,
  '--innodb-buffer-pool-size=32M',
  '--innodb-redo-log-capacity=8M',
  '--performance-schema=OFF',
]

/** Returns a data directory to copy. It is kept for later runs, because initialization takes seconds. */
async function initializedData(mysqld: string): Promise<string> {
  const key = crc32([mysqld, statSync(mysqld).mtimeMs, process.getuid?.(), optionsFor('')].join())
  const cached = join(tmpdir(), `dure-mysql-template-${key}`)
  if (existsSync(cached)) return cached
  const partial = mkdtempSync(`${cached}-`)
  try {
    chownToNobody(partial)
    await run(mysqld, [...optionsFor(partial), '--initialize-insecure'])
    // Without this file, each copy generates its own `server_uuid`.
    rmSync(join(partial, 'data', 'auto.cnf'))
    renameSync(join(partial, 'data'), cached)
  } catch (error) {
    // Another test file may have finished first.
    if (!existsSync(cached)) throw error
  } finally {
    rmSync(partial, { recursive: true, force: true })
  }
  return cached
}

/** A MySQL primary and its replicas, which replicate by GTID. The methods are those of `TestMariadb`. */
export class MysqlServers implements AsyncDisposable {
  readonly #directory = temporaryDirectory('mysql')
  readonly #servers = new Map<string, { readonly port: number; readonly process: OwnedProcess }>()
  #leader = '1'
  #cutOff: readonly string[] = []

  static async begin(mysqld: string, replicas: number): Promise<MysqlServers> {
    const template = await initializedData(mysqld)
    const servers = new MysqlServers()
    try {
      chownToNobody(servers.#directory)
      for (const port of await freePorts(1 + replicas)) await servers.#add(mysqld, template, port)
      for (const node of servers.nodes) await servers.start(node)
      return servers
    } catch (error) {
      await servers.close()
      throw error
    }
  }

  get nodes(): readonly string[] {
    return [...this.#servers.keys()]
  }

  get urls(): readonly string[] {
    return [...this.#servers.values()].map(({ port }) => `mysql://app@127.0.0.1:${port}/app`)
  }

  async leader(): Promise<string> {
    return this.#leader
  }

  async start(node: string): Promise<void> {
    await waitFor(`MySQL ${node}`, START_MS, () => {
      this.#process(node).start()
      return this.query(node, 'select 1')
    })
    if (node === this.#leader) await this.query(node, 'set global read_only = 0')
    else await this.#follow(node)
  }

  kill(node: string): Promise<void> {
    return this.#process(node).kill()
  }

  stop(node: string): Promise<void> {
    return this.#process(node).stop('SIGTERM')
  }

  async promote(node: string): Promise<void> {
    const before = this.#leader
    this.#leader = node
    if (this.#isRunning(before)) {
      await this.query(before, 'set global read_only = 1')
      const [last] = await this.query(before, 'select @@global.gtid_executed as at')
      await this.query(node, `do wait_for_executed_gtid_set('${last!.at}', ${START_MS / 1_000})`)
    }
    await this.query(node, 'stop replica; reset replica all; set global read_only = 0')
    for (const other of this.nodes) if (other !== node && this.#isRunning(other)) await this.#follow(other)
  }

  async cutOff(nodes: readonly string[]): Promise<void> {
    this.#cutOff = nodes
    for (const node of this.nodes) await this.#link(node)
  }

  async pause(node: string): Promise<void> {
    this.#process(node).pause()
  }

  async resume(node: string): Promise<void> {
    this.#process(node).resume()
    await this.#link(node)
  }

  async query(node: string, text: string): Promise<RowDataPacket[]> {
    const uri = `mysql://root@127.0.0.1:${this.#servers.get(node)!.port}`
    const connection = await createConnection({ uri, multipleStatements: true, supportBigNumbers: true })
    try {
      const [rows] = await connection.query<RowDataPacket[]>(text)
      return Array.isArray(rows) ? rows : []
    } finally {
      await connection.end()
    }
  }

  async close(): Promise<void> {
    await Promise.all(this.nodes.map((node) => this.kill(node)))
    rmSync(this.#directory, { recursive: true, force: true })
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  #process(node: string): OwnedProcess {
    return this.#servers.get(node)!.process
  }

  #isRunning(node: string): boolean {
    return this.#process(node).state === 'running'
  }

  async #add(mysqld: string, template: string, port: number): Promise<void> {
    const node = String(this.#servers.size + 1)
    const directory = join(this.#directory, node)
    mkdirSync(directory)
    chownToNobody(directory)
    writeFileSync(join(directory, 'users.sql'), USERS)
    await run('cp', ['-r', template, join(directory, 'data')])
    const [program, args] = asNobody(mysqld, [
      ...optionsFor(directory),
      `--socket=${join(directory, 'socket')}`,
      `--init-file=${join(directory, 'users.sql')}`,
      `--port=${port}`,
      '--bind-address=127.0.0.1',
      '--mysqlx=OFF',
      '--skip-name-resolve',
      `--server-id=${node}`,
      '--gtid-mode=ON',
      '--enforce-gtid-consistency=ON',
      '--read-only=1',
      '--skip-replica-start',
      '--replica-net-timeout=5',
      '--log-bin-trust-function-creators=1',
    ])
    const process = new OwnedProcess({ program, args, logPath: `${directory}.log`, onDeath: () => undefined })
    this.#servers.set(node, { port, process })
    process.start()
  }

  async #follow(node: string): Promise<void> {
    const { port } = this.#servers.get(this.#leader)!
    await this.query(
      node,
      `stop replica;
      change replication source to source_host = '127.0.0.1', source_port = ${port}, source_user = 'root',
        source_auto_position = 1, get_source_public_key = 1, source_connect_retry = 1, source_retry_count = 86400;
      start replica sql_thread`,
    )
    await this.#link(node)
  }

  async #link(node: string): Promise<void> {
    if (node === this.#leader || !this.#isRunning(node)) return
    await this.query(node, `${this.#cutOff.includes(node) ? 'stop' : 'start'} replica io_thread`)
  }
}
