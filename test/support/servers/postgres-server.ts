import { execFileSync } from 'node:child_process'
import { appendFileSync, chownSync, existsSync, readdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { ServerProcess } from '../../../bench/contenders/server-process.ts'
import { postgres } from '../../../src/engines/postgres/postgres.ts'
import type { KeyValueStore } from '../../../src/ports/key-value/key-value-store.ts'
import { freePorts } from '../../../src/proof/clusters/free-ports.ts'
import { waitFor } from '../../../src/proof/clusters/wait-for.ts'
import { hasPrerequisite } from '../prerequisite.ts'
import { temporaryDirectory } from '../temporary-directory.ts'

const NOBODY = 65_534
const START_MS = 30_000

/** The directory of the PostgreSQL executables: `POSTGRES`, or else the newest Debian installation. */
const programs = ((): string | undefined => {
  const { POSTGRES } = process.env
  if (POSTGRES !== undefined) return POSTGRES
  const root = '/usr/lib/postgresql'
  const versions = existsSync(root) ? readdirSync(root).sort((a, b) => Number(a) - Number(b)) : []
  return versions.length === 0 ? undefined : join(root, versions.at(-1)!, 'bin')
})()

export const requirePostgres = (): boolean =>
  hasPrerequisite({
    name: 'PostgreSQL',
    isPresent: programs !== undefined,
    remedy: 'apt-get install postgresql, or name its bin directory in POSTGRES',
    requiredBy: 'DURE_REQUIRE_ENGINES',
  })

/** Runs a client program of PostgreSQL, such as `pg_dump`, and returns its output. */
export const runPostgresProgram = (name: string, args: readonly string[], input?: string): string =>
  execFileSync(join(programs!, name), args, { input, encoding: 'utf8', stdio: 'pipe' })

/**
 * A PostgreSQL server on loopback, with its own data directory. It refuses to run as root, so root starts it as
 * `nobody`.
 */
export class PostgresServer implements AsyncDisposable {
  readonly #directory = temporaryDirectory('postgres')
  readonly #isRoot = process.getuid?.() === 0
  #port = 0
  #process: ServerProcess | undefined
  readonly #settings: string

  /** `settings` are further lines of postgresql.conf. */
  constructor(settings = '') {
    this.#settings = settings
  }

  get url(): string {
    return `postgres://app@127.0.0.1:${this.#port}/postgres`
  }

  async start(): Promise<void> {
    const data = join(this.#directory, 'data')
    if (this.#port === 0) {
      ;[this.#port] = (await freePorts(1)) as [number]
      if (this.#isRoot) chownSync(this.#directory, NOBODY, NOBODY)
      const [program, args] = this.#command('initdb', ['-D', data, '-U', 'app', '--auth=trust', '--no-sync'])
      execFileSync(program, [...args], { stdio: 'ignore' })
      const settings = `listen_addresses = '127.0.0.1'\nport = ${this.#port}\nunix_socket_directories = ''\nmax_prepared_transactions = 20\n`
      appendFileSync(join(data, 'postgresql.conf'), settings + this.#settings)
    }
    const [program, args] = this.#command('postgres', ['-D', data])
    await waitFor('PostgreSQL', START_MS, async () => {
      // After a kill, the old server's backends briefly hold its shared memory, and a new server exits immediately.
      if (this.#process?.isRunning !== true) {
        this.#process = new ServerProcess({ program, args, logPath: join(this.#directory, 'log') })
      }
      const store = await this.open()
      try {
        return await store.cursor({ timeoutMs: 1_000 })
      } finally {
        await store.close({ timeoutMs: 0 })
      }
    })
  }

  open(): Promise<KeyValueStore> {
    return postgres({ url: this.url }).open()
  }

  /** Simulates a server crash. Synced data survives. */
  async kill(): Promise<void> {
    this.#process?.kill()
    await this.#process?.exited
  }

  /** Copies the server's files, as a disk snapshot does. The returned function restarts the server from that copy. */
  async snapshot(): Promise<() => Promise<void>> {
    const [data, copy] = [join(this.#directory, 'data'), join(this.#directory, 'snapshot')]
    const copyWhileStopped = async (from: string, to: string): Promise<void> => {
      await this.kill()
      rmSync(to, { recursive: true, force: true, maxRetries: 5 })
      execFileSync('cp', ['-a', from, to])
      await this.start()
    }
    await copyWhileStopped(data, copy)
    return () => copyWhileStopped(copy, data)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.kill()
    rmSync(this.#directory, { recursive: true, force: true })
  }

  #command(name: string, args: readonly string[]): readonly [string, readonly string[]] {
    const program = join(programs!, name)
    if (!this.#isRoot) return [program, args]
    return ['setpriv', [`--reuid=${NOBODY}`, `--regid=${NOBODY}`, '--clear-groups', '--', program, ...args]]
  }
}
