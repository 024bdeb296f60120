import { randomBytes } from 'node:crypto'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { type AddressInfo, createServer } from 'node:net'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { DureError } from '../../foundation/errors.ts'
import { removeSync, renameSync } from '../../runtime/node/platform/files.ts'
import { chownToNobody } from '../../runtime/node/programs/as-nobody.ts'
import { type DataDirectory, PGDATA } from './data-directory.ts'
import { launch, launchServer, type Programs, pathForServer } from './launch-server.ts'

const HOST = '127.0.0.1'
const USER = 'app'
const POLL_MS = 25
const LOG_LINES_SHOWN = 6

const SETTINGS = [
  `listen_addresses=${HOST}`,
  // Disable the Unix socket, because its default directory belongs to the system's own PostgreSQL server.
  'unix_socket_directories=',
  // Raise the connection limit, because each Dure client can open up to ten connections.
  'max_connections=300',
  // Two-phase commit across several databases needs prepared transactions.
  'max_prepared_transactions=100',
]

export interface ServerOptions extends Programs {
  /** The port to listen on; 0 chooses a free one. */
  readonly port: number
  /** Cancels the start. */
  readonly signal: AbortSignal
}

export interface DevelopmentServer {
  readonly url: string
  /** Aborts when the server has exited. The reason is an error with the end of its log. */
  readonly exited: AbortSignal
  /** Disconnects the clients, writes a checkpoint, and waits for the server to exit. */
  stop(): Promise<void>
}

/** Creates the database on first use, and resolves once the server accepts connections. Errors: `unavailable`. */
export async function startServer(options: ServerOptions): Promise<DevelopmentServer> {
  const { directory, signal } = options
  const isNew = directory.major === undefined
  // Without a password, any local user could run programs as the server's user, through `copy … program`.
  const password = isNew ? randomBytes(12).toString('hex') : directory.readPassword()
  const choosePort = async (): Promise<{ readonly port: number; readonly url: string }> => {
    const port = await requirePort(options)
    const url = `postgres://${USER}:${password}@${HOST}:${port}/postgres`
    directory.writeUrl(url)
    return { port, url }
  }
  if (isNew) {
    // The URL keeps the password. Its port is chosen again, because another program may take it during `initdb`.
    await choosePort()
    await initialize(options, password)
  }
  const { port, url } = await choosePort()
  signal.throwIfAborted()

  const server = launchServer(options, [...SETTINGS, `port=${port}`])
  const exited = new AbortController()
  const done = server.ended.then((how) => exited.abort(failure(directory, `PostgreSQL stopped (${how})`)))
  const stop = (): Promise<void> => {
    server.requestStop()
    return done
  }
  try {
    // There is no deadline, because crash recovery can take any time.
    while (!server.isReady()) {
      await delay(POLL_MS)
      signal.throwIfAborted()
      exited.signal.throwIfAborted()
    }
  } catch (error) {
    await stop()
    throw error
  }
  return { url, exited: exited.signal, stop }
}

/**
 * Runs `initdb` in a temporary directory and then renames it, so that an interrupted first start leaves no partial
 * database.
 */
async function initialize(options: ServerOptions, password: string): Promise<void> {
  const { directory } = options
  const [dataName, passwordName] = [`${PGDATA}.new`, 'password.new']
  const [data, passwordFile] = [join(directory.path, dataName), join(directory.path, passwordName)]
  removeSync(data)
  mkdirSync(data, { mode: 0o700 })
  writeFileSync(passwordFile, password, { mode: 0o600 })
  chownToNobody(data, passwordFile)
  const { child, ended } = launch(options, 'initdb', [
    '-D',
    pathForServer(directory, dataName),
    `--pwfile=${pathForServer(directory, passwordName)}`,
    // C is the only locale that every system has.
    '-U',
    USER,
    '--auth=scram-sha-256',
    '--encoding=UTF8',
    '--locale=C',
  ])
  const how = await ended
  removeSync(passwordFile)
  if (child.exitCode !== 0) throw failure(directory, `initdb failed (${how})`)
  renameSync(data, join(directory.path, PGDATA))
}

function failure({ logPath }: DataDirectory, what: string): DureError {
  let log: string
  try {
    log = readFileSync(logPath, 'utf8').trim().split('\n').slice(-LOG_LINES_SHOWN).join('\n')
  } catch (error) {
    log = `(${(error as Error).message})`
  }
  return new DureError('unavailable', `${what}. The end of ${logPath}:\n${log}`)
}

/** Checks that the port is free, and returns its number. */
function requirePort({ port, directory }: ServerOptions): Promise<number> {
  return new Promise((resolve, reject) => {
    const probe = createServer()
    probe.once('error', (cause: NodeJS.ErrnoException) => {
      const problem = cause.code === 'EADDRINUSE' ? 'is in use' : `cannot be used (${cause.message})`
      const pid = directory.server?.pid
      const earlier =
        pid === undefined ? '' : `. The server of an earlier run may still be running, as process ${pid}`
      const advice = 'stop the program that uses it, or choose another --port (0 chooses a free one)'
      reject(
        new DureError('unavailable', `port ${port} of ${HOST} ${problem}: ${advice}${earlier}`, { cause }),
      )
    })
    probe.listen({ host: HOST, port, exclusive: true }, () => {
      const { port: chosen } = probe.address() as AddressInfo
      probe.close(() => resolve(chosen))
    })
  })
}
