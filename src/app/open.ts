import { userOfToken } from '../foundation/caller.ts'
import { checkNames, type Names } from '../foundation/check-names.ts'
import { described } from '../foundation/described.ts'
import type { Logger } from '../foundation/logger.ts'
import type { EventEngine } from '../ports/event-log/event-engine.ts'
import type { Engine } from '../ports/key-value/engine.ts'
import type { KeyValueStore } from '../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../ports/key-value/limits.ts'
import type { TlsIdentity } from '../runtime/node/tls.ts'
import { Dure } from './dure.ts'

export type OpenOptions = (OpenDirectory | OpenConnection | OpenEngine) &
  OpenTracing &
  OpenEvents &
  OpenWorkers

export interface OpenWorkers {
  /** Receives log entries; a pino logger fits as it is. By default warnings and errors go to stderr, rate-limited. */
  readonly logger?: Logger | undefined
  /**
   * How long this process may be unresponsive before its jobs, locks, sagas and leaderships pass to other processes: from 1,000 ms to one
   * hour, 10,000 by default. Raise it above the longest time that a handler blocks the event loop. Recovery from a crash takes as long.
   */
  readonly livenessTimeoutMs?: number | undefined
}

export interface OpenEvents {
  /** Where topics are kept when not in the store: `kafka({ brokers })` of `dure/engines/kafka`. */
  readonly events?: EventEngine
}

export interface OpenTracing {
  /**
   * Makes spans of all that the blocks do, for OpenTelemetry. Without it they are made inside of traces that your program, or a caller of it, has begun.
   */
  readonly tracing?: boolean
}

/** One process, durable, nothing else to run: the data lives in this directory. */
export interface OpenDirectory {
  readonly directory: string
}

/** A client of a running cluster: one of these nodes is enough to find the others. */
export interface OpenConnection {
  readonly connect: readonly string[]
  /** For a cluster whose nodes have certificates: that of the authority, and one of your own unless you have a token; in PEM. */
  readonly tls?: TlsIdentity
  /** Of a user, as `dure user add` has printed it. */
  readonly token?: string
}

/** An engine that a team runs already, by the factory of its subpath: `etcd({ endpoints })` of `dure/engines/etcd`. */
export interface OpenEngine {
  readonly engine: Engine
}

/**
 * Opens Dure on an engine.
 *
 * ```ts
 * import { open } from 'dure'
 * await using dure = await open({ directory: './data' })            // or { connect: ['127.0.0.1:7001'] }
 * const accounts = dure.keyspace<Account>('accounts', { consistency: 'strong' })
 * ```
 *
 * Guarantee: strong reads; a write that returned is synced, with `connect` on a majority of the nodes.
 * A disk that fails to sync ends the process (exit code 70): what memory holds can no longer be trusted to be on it.
 *
 * With `events` topics are kept elsewhere, and everything else stays in the store. What a transaction publishes waits in the store until it is told there.
 *
 * With `engine` the guarantees are those of the engine: see `dure.store.guarantees`.
 *
 * Errors: `data-directory` (another process holds it, a newer format), `corrupt`, `disk`; `invalid` for options that
 * make no sense. With `connect` nothing is asked of the cluster yet: an unreachable one shows at the first call.
 */
export async function open(options: OpenOptions): Promise<Dure> {
  const given = checked(options)
  const store = await openStore(given)
  try {
    const { tracing, logger, livenessTimeoutMs } = given
    return new Dure(store, undefined, {
      tracing,
      logger,
      livenessTimeoutMs,
      events: await given.events?.open(),
    })
  } catch (error) {
    await store.close()
    throw error
  }
}

/** Loaded only when asked for: a client of a cluster needs no storage. */
async function openStore({
  directory,
  connect,
  engine,
  tls,
  token,
  logger,
}: AnyOptions): Promise<KeyValueStore> {
  if (engine !== undefined) return engine.open()
  if (connect !== undefined) {
    const { connectRemote } = await import('../cluster/client/remote/connect-remote.ts')
    const source = tls !== undefined && { tls: { current: () => tls } }
    return connectRemote({ addresses: connect, token, ...source })
  }
  const { openDirectory } = await import('../cluster/node/host/open-directory.ts')
  return openDirectory(directory as string, logger)
}

type AnyOptions = Partial<
  OpenDirectory & OpenConnection & OpenEngine & OpenTracing & OpenEvents & OpenWorkers
>

const names: Names<AnyOptions> = {
  directory: true,
  connect: true,
  engine: true,
  tls: true,
  token: true,
  tracing: true,
  events: true,
  logger: true,
  livenessTimeoutMs: true,
}

const LIVENESS_MS_MIN = 1_000
const LIVENESS_MS_MAX = 3_600_000

/** Exactly one of the three, and of its type. */
function checked(options: AnyOptions): AnyOptions {
  checkNames('the options of open', options, names)
  const { directory, connect, engine, tls, token, tracing, events } = options
  const given = [directory, connect, engine].filter((each) => each !== undefined).length
  if (given !== 1) {
    // Without values: there may be passwords among them.
    const found = Object.entries(options).map(([name, value]) =>
      value === undefined ? `${name}: undefined` : name,
    )
    refuseArgument(
      `asked to open with ${given} of 'directory', 'connect' and 'engine' (found: ${found.join(', ') || 'nothing'})`,
      'give exactly one of them',
    )
  }
  if (directory !== undefined && (typeof directory !== 'string' || directory === '')) {
    refuseArgument(`directory is ${described(directory)}`, "give a path, for example './data'")
  }
  if (
    connect !== undefined &&
    !(Array.isArray(connect) && connect.every((each) => typeof each === 'string'))
  ) {
    refuseArgument(
      `connect is ${described(connect)}`,
      "give a list of addresses, for example ['127.0.0.1:7001']",
    )
  }
  if (engine !== undefined && typeof engine?.open !== 'function') {
    refuseArgument(
      `engine is ${described(engine)}`,
      'give what its factory returns, for example etcd({ endpoints })',
    )
  }
  if (events !== undefined && typeof events?.open !== 'function') {
    refuseArgument(
      `events is ${described(events)}`,
      'give what its factory returns, for example kafka({ brokers })',
    )
  }
  if (tracing !== undefined && typeof tracing !== 'boolean') {
    refuseArgument(`tracing is ${described(tracing)}`, 'use true or false')
  }
  if (token !== undefined && (connect === undefined || userOfToken(String(token)) === undefined)) {
    // Without the token itself: it is a secret.
    refuseArgument('token is none of Dure, or not beside connect', 'give what dure user add has printed')
  }
  const isComplete =
    tls?.cert === undefined && tls?.key === undefined ? token !== undefined : tls.cert && tls.key
  if (tls !== undefined && (connect === undefined || !tls.ca || !isComplete)) {
    refuseArgument(
      'tls is not complete, or not beside connect',
      'give { ca, cert, key } in PEM, or { ca } and a token, with connect',
    )
  }
  checkWorkerOptions(options)
  return options
}

function checkWorkerOptions({ logger, livenessTimeoutMs: ms }: OpenWorkers): void {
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
