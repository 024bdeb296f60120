import { type Around, checkAround } from '../blocks/core/around.ts'
import { Log } from '../blocks/core/log.ts'
import { userOfToken } from '../foundation/caller.ts'
import { checkNames, type Names } from '../foundation/check-names.ts'
import type { Logger } from '../foundation/logger.ts'
import { described } from '../foundation/text/described.ts'
import type { EventEngine } from '../ports/event-log/event-engine.ts'
import { embedded } from '../ports/key-value/embedded.ts'
import type { Engine } from '../ports/key-value/engine.ts'
import type { KeyValueStore } from '../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../ports/key-value/limits.ts'
import type { TlsIdentity } from '../runtime/node/network/tls.ts'
import { nodeTime } from '../runtime/node/node-time.ts'
import { Dure } from './dure.ts'
import { endPreviousSessions } from './end-previous-sessions.ts'

export type OpenOptions = (OpenDirectory | OpenConnection | OpenEngine) &
  OpenTracing &
  OpenEvents &
  OpenRegistry &
  OpenWorkers

export interface OpenWorkers {
  /**
   * Receives log entries; a pino logger works without an adapter. By default warnings and errors go to stderr,
   * rate-limited.
   */
  readonly logger?: Logger | undefined
  /**
   * How long this process may be unresponsive before its jobs, locks, sagas and leaderships pass to other processes:
   * from 1,000 ms to one hour, 10,000 by default. Raise it above the longest time that a handler blocks the event loop.
   * The work of a crashed process also waits this long, except in embedded mode (`directory`), where the next process
   * resumes it at once.
   */
  readonly livenessTimeoutMs?: number | undefined
  /** Wraps the handler of every job, event, schedule, saga step, compensation and projection. See `Around`. */
  readonly around?: Around | undefined
}

export interface OpenEvents {
  /** An external log that holds the topics instead of the store, such as `kafka({ brokers })` from `dure/engines/kafka`. */
  readonly events?: EventEngine
}

export interface OpenRegistry {
  /**
   * Another client, whose store holds the service registry, so that services with separate stores find each other.
   * `service` and the participants of `reserve` use it. Close it after this client.
   */
  readonly registry?: Dure | undefined
}

export interface OpenTracing {
  /**
   * Creates OpenTelemetry spans for all operations of the blocks. By default, spans are created only inside traces that your program or one of
   * its callers has started.
   */
  readonly tracing?: boolean
}

/** Embedded mode: one process stores the data durably in this directory, without a server. */
export interface OpenDirectory {
  /** Embedded mode: this process stores the data in the folder. Only one process can have it open. */
  readonly directory: string
}

/** Connects to a running cluster. One reachable address is enough to discover the other nodes. */
export interface OpenConnection {
  /**
   * Addresses of nodes of a cluster, such as `['127.0.0.1:7001']`. One reachable address is enough. `open` sends no
   * request, so an unreachable cluster fails the first call.
   */
  readonly connect: readonly string[]
  /**
   * With `connect`: PEM certificates for a cluster that uses TLS. Pass `{ ca, cert, key }`, or `{ ca }` and a `token`.
   * `false` allows sending the token beyond this machine without TLS.
   */
  readonly tls?: TlsIdentity | false
  /** With `connect`: a user's token, as printed by `dure user add`. */
  readonly token?: string
}

/** Uses a system that you already run, through its engine factory, such as `etcd({ endpoints })` from `dure/engines/etcd`. */
export interface OpenEngine {
  /** Stores the data in PostgreSQL, etcd or Cassandra, or in an engine of your own. */
  readonly engine: Engine
}

/**
 * Opens Dure on a directory, a cluster or another engine.
 *
 * ```ts
 * import { open } from 'dure'
 * const dure = await open({ directory: './data' })            // or { connect: ['127.0.0.1:7001'] }
 * const accounts = dure.keyspace<Account>('accounts', { consistency: 'strong' })
 * ```
 *
 * Guarantee: reads are strongly consistent, and an acknowledged write is synced to disk; with `connect`, on a majority of the nodes. A failed
 * sync ends the process with exit code 70, because the state in memory may no longer match the disk. With `engine`, the guarantees are those
 * of the engine: see `dure.store.guarantees`.
 *
 * With `events`, topics are stored in the external log, and everything else stays in the store. Events that a transaction publishes wait in an
 * outbox in the store until they are relayed.
 *
 * Errors: `data-directory` when another process holds the directory or its format is newer; `corrupt`; `disk`; `invalid` for invalid options.
 * With `connect`, `open` sends no request, so an unreachable cluster fails the first call instead.
 */
export async function open(options: OpenOptions): Promise<Dure> {
  const checked = checkOpenOptions(options)
  const store = await openStore(checked)
  try {
    const { tracing, logger, livenessTimeoutMs, around, registry } = checked
    return new Dure(store, undefined, {
      tracing,
      logger,
      livenessTimeoutMs,
      around,
      registry,
      events: await checked.events?.open(),
    })
  } catch (error) {
    await store.close()
    throw error
  }
}

/**
 * Opens the store that the options select. Each implementation is imported on demand, so that a client of a cluster
 * does not load the storage code.
 */
async function openStore({
  directory,
  connect,
  engine,
  tls,
  token,
  logger,
}: AnyOptions): Promise<KeyValueStore> {
  if (engine !== undefined) return engine.open({ log: new Log(logger) })
  if (connect !== undefined) {
    const { connectRemote } = await import('../cluster/client/remote/connect-remote.ts')
    const source = tls && { current: () => tls }
    return connectRemote({
      addresses: connect,
      token,
      tls: source,
      logger: new Log(logger ?? nodeTime.logger),
    })
  }
  const { openMigratedDirectory } = await import('./open-migrated-directory.ts')
  const store = await openMigratedDirectory(directory as string, logger && new Log(logger))
  await endPreviousSessions(store, directory as string, logger ?? nodeTime.logger)
  return Object.assign(store, { [embedded]: true })
}

type AnyOptions = Partial<
  OpenDirectory & OpenConnection & OpenEngine & OpenTracing & OpenEvents & OpenRegistry & OpenWorkers
>

const optionNames: Names<AnyOptions> = {
  directory: true,
  connect: true,
  engine: true,
  tls: true,
  token: true,
  tracing: true,
  events: true,
  registry: true,
  logger: true,
  livenessTimeoutMs: true,
  around: true,
}

const LIVENESS_MS_MIN = 1_000
const LIVENESS_MS_MAX = 3_600_000

/** Requires exactly one of `directory`, `connect` and `engine`, and checks the type of each option. */
function checkOpenOptions(options: AnyOptions): AnyOptions {
  checkNames('the options of open', options, optionNames, {
    ssl: 'pass tls with connect, or configure TLS in the engine',
  })
  const { directory, connect, engine, tls, token, tracing, events, registry } = options
  const storeCount = [directory, connect, engine].filter((each) => each !== undefined).length
  if (storeCount !== 1) {
    // The error message lists the names of the options but not their values, which may contain passwords.
    const found = Object.entries(options).map(([name, value]) =>
      value === undefined ? `${name}: undefined` : name,
    )
    refuseArgument(
      `open got ${storeCount} of the options 'directory', 'connect' and 'engine' (found: ${found.join(', ') || 'nothing'})`,
      'pass exactly one of them',
    )
  }
  if (directory !== undefined && (typeof directory !== 'string' || directory === '')) {
    refuseArgument(`directory is ${described(directory)}`, "pass a path, for example './data'")
  }
  if (
    connect !== undefined &&
    !(Array.isArray(connect) && connect.every((each) => typeof each === 'string'))
  ) {
    refuseArgument(
      `connect is ${described(connect)}`,
      "pass a list of addresses, for example ['127.0.0.1:7001']",
    )
  }
  if (engine !== undefined && typeof engine?.open !== 'function') {
    refuseArgument(
      `engine is ${described(engine)}`,
      'pass the result of an engine factory, for example etcd({ endpoints })',
    )
  }
  if (events !== undefined && typeof events?.open !== 'function') {
    refuseArgument(
      `events is ${described(events)}`,
      'pass the result of an engine factory, for example kafka({ brokers })',
    )
  }
  if (registry !== undefined && !(registry instanceof Dure)) {
    // The message omits the value, which may be a URL with a password.
    refuseArgument('registry is not a Dure client', 'pass the awaited result of another call of open')
  }
  if (tracing !== undefined && typeof tracing !== 'boolean') {
    refuseArgument(`tracing is ${described(tracing)}`, 'use true or false')
  }
  if (token !== undefined && (connect === undefined || userOfToken(String(token)) === undefined)) {
    // The message omits the token, which is a secret.
    refuseArgument(
      'token is not a Dure token, or is used without connect',
      'pass the token that dure user add printed, together with connect',
    )
  }
  if (tls !== undefined) checkTls(tls, options)
  checkWorkerOptions(options)
  return options
}

function checkTls(tls: TlsIdentity | false, { connect, token }: AnyOptions): void {
  if (tls) checkNames('tls', tls, { ca: true, cert: true, key: true })
  const hasIdentity = ({ cert, key }: TlsIdentity): boolean =>
    cert === undefined && key === undefined ? token !== undefined : Boolean(cert && key)
  if (connect !== undefined && (tls === false || (tls?.ca && hasIdentity(tls)))) return
  refuseArgument(
    'tls is incomplete, or is used without connect',
    'pass { ca, cert, key } in PEM format, or { ca } and a token, together with connect',
  )
}

export function checkWorkerOptions({ logger, livenessTimeoutMs: ms, around }: OpenWorkers): void {
  checkAround(around)
  if (logger !== undefined && (typeof logger?.warn !== 'function' || typeof logger.error !== 'function')) {
    refuseArgument(
      `logger is ${described(logger)}`,
      'pass an object with warn(fields, message) and error(fields, message), such as a pino logger',
    )
  }
  if (ms !== undefined && !(Number.isInteger(ms) && ms >= LIVENESS_MS_MIN && ms <= LIVENESS_MS_MAX)) {
    refuseArgument(
      `livenessTimeoutMs is ${described(ms)}`,
      `use a whole number of milliseconds from ${LIVENESS_MS_MIN} to ${LIVENESS_MS_MAX}`,
    )
  }
}
