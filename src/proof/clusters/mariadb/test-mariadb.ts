import { execFile } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { delimiter, dirname, join } from 'node:path'
import { promisify } from 'node:util'
import { checkOptions } from '../../../foundation/check-names.ts'
import { DureError } from '../../../foundation/errors.ts'
import { asNobody, chownToNobody } from '../../../runtime/node/programs/as-nobody.ts'
import { openPool } from '../../../sql/dialects/mariadb/open-pool.ts'
import { freePorts } from '../free-ports.ts'
import { OwnedProcess } from '../processes/owned-process.ts'
import { createTemporaryDirectory, removeTemporaryDirectory } from '../temporary-directory.ts'
import { waitFor } from '../wait-for.ts'

const START_MS = 60_000
const REPLICAS_MAX = 8
/** The directories in which Debian installs the MariaDB server. They are not on every user's PATH. */
const PLACES = ['/usr/sbin', '/usr/local/sbin']
/**
 * The SQL that creates the test's database and user. Each server runs it with binary logging off, so that no replica
 * has a transaction that the primary lacks. `root` needs a password, because it can read and write the files of the
 * server's user.
 */
const usersSql = (rootPassword: string): string => `set sql_log_bin = 0;
alter user root@'127.0.0.1' identified by '${rootPassword}', root@localhost identified by '${rootPassword}';
create database if not exists app;
create user if not exists app@'127.0.0.1';
grant all on app.* to app@'127.0.0.1';
grant slave monitor on *.* to app@'127.0.0.1';
`

export interface TestMariadbOptions {
  /** The number of replicas of the primary (default 0). */
  readonly replicas?: number
  /** The directory for the logs, `node-1.log` and so on. By default they are removed with the data. */
  readonly logDirectory?: string
}

interface Server {
  readonly data: string
  readonly port: number
  readonly process: OwnedProcess
}

/**
 * Starts MariaDB for tests: a primary and its replicas on free local ports. Servers can be killed, paused and
 * promoted.
 *
 * ```ts
 * await using servers = await testMariadb({ replicas: 2 })
 * const db = dure.databases({ kind: 'mariadb', primary: servers.urls[0]!, replicas: servers.urls.slice(1) })
 * await servers.kill('1')
 * await servers.promote('2')
 * ```
 *
 * It uses an installed MariaDB (`apt-get install mariadb-server-core mariadb-client-core`), or the programs
 * in the directory `MARIADB`. The data is in a temporary directory that is removed on close, or when the process ends.
 */
export async function testMariadb(options: TestMariadbOptions = {}): Promise<TestMariadb> {
  checkOptions('testMariadb', options, { replicas: 'number', logDirectory: 'string' })
  const { replicas = 0, logDirectory } = options
  if (!(Number.isInteger(replicas) && replicas >= 0 && replicas <= REPLICAS_MAX)) {
    throw new DureError('invalid', `asked for ${replicas} replicas: use a number from 0 to ${REPLICAS_MAX}`)
  }
  const directory = createTemporaryDirectory('dure-mariadb-')
  chownToNobody(directory)
  try {
    return await TestMariadb.begin(directory, await freePorts(1 + replicas), logDirectory)
  } catch (error) {
    await removeTemporaryDirectory(directory)
    throw error
  }
}

/**
 * A running MariaDB primary and its replicas, for tests. Servers are named `1`, `2` and so on; `1` is the initial
 * primary.
 */
export class TestMariadb implements AsyncDisposable {
  readonly nodes: readonly string[]
  readonly #directory: string
  readonly #servers: readonly Server[]
  readonly #rootPassword = randomBytes(12).toString('hex')
  #leader = '1'
  #cutOff: readonly string[] = []

  /** @internal Implements `testMariadb`. */
  static async begin(
    directory: string,
    ports: readonly number[],
    logDirectory = directory,
  ): Promise<TestMariadb> {
    const install = program('mariadb-install-db')
    const servers = new TestMariadb({ directory, logDirectory }, ports, program('mariadbd'))
    try {
      const [first, ...others] = servers.#servers.map(({ data }) => data) as [string, ...string[]]
      const options = ['--auth-root-authentication-method=normal', '--skip-test-db', '--skip-name-resolve']
      const log = '--innodb-log-file-size=8M'
      await run(asNobody(install, [...directoryOptions(first), ...options, log]))
      // The first server has never run, so a plain copy of its data directory is a consistent backup.
      for (const data of others) await run(asNobody('cp', ['-r', first, data]))
      for (const node of servers.nodes) await servers.start(node)
      return servers
    } catch (error) {
      await servers.close()
      throw error
    }
  }

  private constructor(
    { directory, logDirectory }: { readonly directory: string; readonly logDirectory: string },
    ports: readonly number[],
    server: string,
  ) {
    this.#directory = directory
    const users = join(directory, 'users.sql')
    writeFileSync(users, usersSql(this.#rootPassword))
    this.nodes = ports.map((_, index) => String(index + 1))
    this.#servers = ports.map((port, index) => {
      const place = join(directory, String(index + 1))
      mkdirSync(place)
      chownToNobody(place)
      const data = join(place, 'data')
      const [file, args] = asNobody(server, [
        ...directoryOptions(data),
        `--socket=${join(place, 'socket')}`,
        `--port=${port}`,
        '--bind-address=127.0.0.1',
        '--skip-name-resolve',
        `--init-file=${users}`,
        `--server-id=${index + 1}`,
        '--log-bin=bin',
        '--log-slave-updates',
        '--log-bin-trust-function-creators=1',
        '--gtid-strict-mode=1',
        '--innodb-buffer-pool-size=16M',
        '--innodb-log-file-size=8M',
        '--slave-net-timeout=5',
        // Start read-only, because the server does not know yet whether it is the primary.
        '--read-only=1',
      ])
      const logPath = join(logDirectory, `node-${index + 1}.log`)
      return {
        data,
        port,
        process: new OwnedProcess({ program: file, args, logPath, onDeath: () => undefined }),
      }
    })
  }

  /** The servers' connection URLs, in the order of `nodes`. */
  get urls(): readonly string[] {
    return this.#servers.map(({ port }) => `mariadb://app@127.0.0.1:${port}/app`)
  }

  async leader(): Promise<string> {
    return this.#leader
  }

  /** Starts a server that was killed or stopped. A former primary restarts as a replica of the current primary. */
  async start(node: string): Promise<void> {
    const { process } = this.#server(node)
    await waitFor(`MariaDB ${node}`, START_MS, async () => {
      process.start()
      return this.query(node, 'select 1')
    })
    if (node === this.#leader) await this.query(node, 'set global read_only = 0')
    else await this.#follow(node)
  }

  async kill(node: string): Promise<void> {
    const { process } = this.#server(node)
    await process.kill()
  }

  /** Shuts a server down gracefully. */
  stop(node: string): Promise<void> {
    return this.#server(node).process.stop('SIGTERM')
  }

  /**
   * Makes this server the primary. If the old primary is still running, this server first catches up with it, and the
   * old primary then becomes a replica.
   */
  async promote(node: string): Promise<void> {
    const before = this.#leader
    this.#leader = node
    if (this.#server(before).process.state === 'running') {
      await this.query(before, 'set global read_only = 1')
      const [last] = await this.query(before, 'select @@gtid_binlog_pos as at')
      await this.query(node, `select master_gtid_wait('${last!.at}', ${START_MS / 1_000})`)
    }
    await this.query(node, 'stop slave')
    await this.query(node, 'reset slave all')
    await this.query(node, 'set global read_only = 0')
    for (const other of this.nodes) {
      if (other !== node && this.#server(other).process.state === 'running') await this.#follow(other)
    }
  }

  /** Disconnects exactly these replicas from the primary. Clients can still reach them. */
  async cutOff(nodes: readonly string[]): Promise<void> {
    for (const node of nodes) this.#server(node)
    this.#cutOff = nodes
    for (const node of this.nodes) await this.#link(node)
  }

  /** Freezes a server, which keeps its connections but does not respond. */
  async pause(node: string): Promise<void> {
    this.#server(node).process.pause()
  }

  async resume(node: string): Promise<void> {
    this.#server(node).process.resume()
    await this.#link(node)
  }

  /** Runs one statement on this server, as its administrator. */
  async query(node: string, text: string): Promise<readonly Readonly<Record<string, unknown>>[]> {
    const url = this.urls[this.nodes.indexOf(node)] ?? this.#server(node).data
    const pool = await openPool(url.replace('//app@', `//root:${this.#rootPassword}@`).replace(/app$/, ''))
    try {
      const [rows] = await pool.query(text)
      return Array.isArray(rows) ? (rows as Record<string, unknown>[]) : []
    } finally {
      await pool.end()
    }
  }

  async close(): Promise<void> {
    await Promise.all(this.nodes.map((node) => this.kill(node)))
    await removeTemporaryDirectory(this.#directory)
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  #server(node: string): Server {
    const server = this.#servers[this.nodes.indexOf(node)]
    if (server !== undefined) return server
    throw new DureError('invalid', `there is no server ${node}: the servers are ${this.nodes.join(', ')}`)
  }

  async #follow(node: string): Promise<void> {
    const { port } = this.#server(this.#leader)
    await this.query(node, 'stop slave')
    // Resume replication after the last transaction that this server has. On a former primary, `gtid_slave_pos` omits
    // the server's own transactions, so copy it from `gtid_current_pos`, which includes them.
    await this.query(node, 'set global gtid_slave_pos = @@gtid_current_pos')
    await this.query(
      node,
      `change master to master_host = '127.0.0.1', master_port = ${port}, master_user = 'root', master_password = '${this.#rootPassword}', master_use_gtid = slave_pos, master_connect_retry = 1`,
    )
    await this.query(node, 'start slave sql_thread')
    await this.#link(node)
  }

  async #link(node: string): Promise<void> {
    if (node === this.#leader || this.#server(node).process.state !== 'running') return
    await this.query(node, `${this.#cutOff.includes(node) ? 'stop' : 'start'} slave io_thread`)
  }
}

const run = ([file, args]: readonly [string, readonly string[]]) => promisify(execFile)(file, [...args])

function program(name: string): string {
  const { MARIADB, PATH = '' } = process.env
  const places = MARIADB === undefined ? [...PATH.split(delimiter), ...PLACES] : [MARIADB]
  const found = places.map((place) => join(place, name)).find((path) => existsSync(path))
  if (found !== undefined) return found
  throw new DureError(
    'unsupported',
    `${name} was not found in ${MARIADB ?? 'PATH'}: apt-get install mariadb-server-core mariadb-client-core, or name the directory of the programs in MARIADB`,
  )
}

/** Each server needs its own `tmpdir`, because MariaDB deletes all temporary tables in it when it starts. */
function directoryOptions(data: string): string[] {
  return ['--no-defaults', `--datadir=${data}`, `--tmpdir=${dirname(data)}`]
}
