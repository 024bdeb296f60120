import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process'
import { text } from 'node:stream/consumers'
import { pipeline } from 'node:stream/promises'
import { DureError } from '../../../foundation/errors.ts'
import type { StoreSchemas } from '../schema/store-schemas.ts'
import { unhideSql } from './kept-copy.ts'
import { libpqConnection } from './libpq-connection.ts'
import { readOperators, samePrivilegesSql, textSql } from './restore-fixes.ts'
import { SESSION_SETTINGS, type StoreSession } from './store-session.ts'

const DROP_LOCK_MS = 5_000
const HEADER_BYTES_MAX = 4_096

export interface CopyOptions extends StoreSchemas {
  readonly source: StoreSession
  readonly target: StoreSession
  readonly signal: AbortSignal | undefined
}

/** What `psql` runs around the dump. */
interface Script {
  readonly first: string
  readonly searchPath: string
  readonly last: string
}

/**
 * Creates the store's objects on the target, without rows, and rolls that back. It finds missing roles, extensions and
 * programs. Returns the search path with which they come out as they were.
 */
export async function rehearseCopy(options: CopyOptions): Promise<string> {
  const { searchPaths, checkSql } = await readOperators(options.source, options)
  const last = `${checkSql}; ${await samePrivilegesSql(options.source, options)}; rollback`
  const errors: unknown[] = []
  for (const searchPath of searchPaths) {
    try {
      await dumpAndRestore(options, ['--schema-only'], {
        first: '',
        searchPath,
        last,
      })
      return searchPath
    } catch (error) {
      errors.push(error)
    }
  }
  throw errors[0]
}

/**
 * Returns a function that replaces the two schemas on the target in one transaction, which begins with the statement
 * `first`. That function leaves the source's session free for other work.
 */
export async function prepareCopy(
  options: CopyOptions,
  script: Omit<Script, 'last'>,
): Promise<(onBytes: (count: number) => void) => Promise<void>> {
  // Dure's unlogged tables hold only hints about the clients of one server.
  const hints = await options.source.query(
    `select relname from pg_class where relnamespace = $1::regnamespace and relkind = 'r' and relpersistence = 'u'`,
    [options.schema],
  )
  const flags = hints.map(({ relname }) => `--exclude-table-data=${options.schema}."${relname}"`)
  const last = `${await samePrivilegesSql(options.source, options)}; commit`
  return (onBytes) => dumpAndRestore(options, flags, { ...script, last }, onBytes)
}

async function dumpAndRestore(
  { source, target, schema, applicationSchema, signal }: CopyOptions,
  flags: readonly string[],
  { first, searchPath, last }: Script,
  onBytes: (count: number) => void = () => {},
): Promise<void> {
  signal?.throwIfAborted()
  const dump = start(
    'pg_dump',
    [`--schema=${schema}`, `--schema=${applicationSchema}`, `--lock-wait-timeout=${DROP_LOCK_MS}`, ...flags],
    source,
  )
  const psql = start('psql', ['--no-psqlrc', '--quiet', '--set=ON_ERROR_STOP=1', '--file=-'], target)
  psql.child.stdout.resume()
  // With --single-transaction, psql would commit a dump that was cut short.
  async function* script(): AsyncGenerator<string | Buffer> {
    // The new copy replaces a kept one. The schema that marks it as kept stays, in case this move is undone.
    yield `${SESSION_SETTINGS}; begin; set lock_timeout = ${DROP_LOCK_MS}; set client_min_messages = error; ${first};
      create schema if not exists "${applicationSchema}"; ${unhideSql({ schema, applicationSchema }, DROP_LOCK_MS)};
      drop schema if exists "${schema}", "${applicationSchema}" cascade;\n`
    for await (const chunk of withSearchPath(dump.child.stdout, searchPath)) {
      onBytes(chunk.length)
      yield chunk
    }
    if ((await dump.failure) === undefined) yield `${last};\n`
  }
  let isDumpStopped = false
  const stop = (): void => {
    isDumpStopped = dump.child.kill()
    dump.child.stdout.destroy()
    psql.child.kill()
  }
  signal?.addEventListener('abort', stop)
  const piped = pipeline(script, psql.child.stdin).then(
    () => undefined,
    (error: unknown) => error,
  )
  const psqlFailure = await psql.failure
  if (psqlFailure !== undefined) stop()
  const [dumpFailure, pipeFailure] = await Promise.all([dump.failure, piped])
  signal?.removeEventListener('abort', stop)
  signal?.throwIfAborted()
  // The failure of either program breaks the other, and the pipe.
  const failure =
    (isDumpStopped || pipeFailure !== undefined ? psqlFailure : undefined) ??
    dumpFailure ??
    psqlFailure ??
    pipeFailure
  if (failure !== undefined) throw failure
}

/** A dump empties the search path, but the functions of checks and indexes run during the restore, and may use the store's. */
async function* withSearchPath(dump: AsyncIterable<Buffer>, path: string): AsyncGenerator<Buffer> {
  const setting = (valueSql = "''"): string => `set_config('search_path', ${valueSql}, false)`
  let header: string | undefined = ''
  for await (const chunk of dump) {
    if (header === undefined) {
      yield chunk
      continue
    }
    header += chunk.toString('latin1')
    if (!header.includes(setting()) && header.length < HEADER_BYTES_MAX) continue
    yield Buffer.from(header.replace(setting(), setting(textSql(path))), 'latin1')
    header = undefined
  }
  if (header !== undefined) yield Buffer.from(header, 'latin1')
}

interface Program {
  readonly child: ChildProcessWithoutNullStreams
  /** Resolves when the program has ended. */
  readonly failure: Promise<DureError | undefined>
}

function start(name: string, flags: readonly string[], { host }: StoreSession): Program {
  const connection = libpqConnection(host.url)
  const env = { ...process.env, ...connection.env }
  const child = spawn(name, [...flags, '--no-password', `--dbname=${connection.url}`], { env })
  child.once('close', () => connection[Symbol.dispose]())
  const failure = new Promise<DureError | undefined>((resolve) => {
    // An error of this stream only shortens the message.
    const stderr = text(child.stderr).catch(() => '')
    child.once('error', (cause) => {
      const advice = "install PostgreSQL's client programs, in the version of the servers"
      resolve(
        new DureError('unsupported', `a move needs ${name} on the PATH (${cause.message}): ${advice}`, {
          cause,
        }),
      )
    })
    child.once('close', async (code, endedBy) => {
      const reason = (await stderr).trim() || `it ended with ${code ?? endedBy}`
      resolve(
        code === 0
          ? undefined
          : new DureError(
              'unavailable',
              `${name} failed on the server ${host.server}: ${reason}${adviceOn(reason)}`,
            ),
      )
    })
  })
  return { child, failure }
}

const adviceOn = (reason: string): string =>
  reason.includes('max_locks_per_transaction')
    ? '\nReplacing a kept copy takes twice the locks, so pruning it first may help too'
    : ''
