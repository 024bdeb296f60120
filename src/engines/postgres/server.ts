import type { Client, Pool, PoolConfig } from 'pg'
import {
  type CheckedOutClient,
  checkOut,
  checkOutSpare,
  clonePool,
} from '../../drivers/postgres/check-out.ts'
import { splitHosts } from '../../drivers/postgres/postgres-url.ts'
import { type Driver, urlPool } from '../../drivers/postgres/url-pool.ts'
import { driverError } from '../../foundation/driver-error.ts'
import { ownIo } from '../../tracing/own-io.ts'
import { columnTypes } from './column-types.ts'
import type { EngineOptions } from './options.ts'

const CONNECTIONS_MAX = 10
/**
 * The size of the reserve pool, which Dure uses while the application's pool is exhausted. It is enough for a commit
 * that waits for the write lock, a read, a lease renewal and one more statement.
 */
const RESERVE_MAX = 4
export const CONNECT_MS = 2_000

export type Row = Readonly<Record<string, unknown>>

/** The result of the SQL function `poll_expiry`. */
export interface ExpiryPoll {
  readonly rank: number | null
  /** The time until the next row expires, or null if none expires soon. */
  readonly leftMs: number | null
}

/** The source of connections to one server. */
export interface Server {
  checkOut(): Promise<CheckedOutClient>
  /** Opens a dedicated connection. The caller ends it. */
  connect(): Promise<Client>
  /** Like `connect`, for notifications. Other stores may share the connection, and any of them may end it. */
  connectShared?(): Promise<Client>
  /** The same object for all stores that may share that connection. */
  readonly sharedBy?: object
  /** Polls for expired rows in one statement with other stores. Returns undefined if the store must poll separately. */
  pollShared?(schemaName: string, client: string): Promise<ExpiryPoll | undefined>
  /** Called after a failure, because the store may now be elsewhere. */
  relocate?(): void
  /** If present, a missing schema is not created, and this error is thrown. */
  missingSchemaError?(): Error
  close(): Promise<void>
}

/** A `Server` cannot tell where its store is, and has sent nothing. The SQLSTATE makes it a transient error. */
export class NoServerError extends Error {
  readonly code = '08001'
}

export const loadDriver = (): Promise<Driver> =>
  import('pg').then(
    ({ default: pg }) => pg,
    (cause: unknown) => {
      throw driverError('pg', cause, 'the PostgreSQL engine needs the package pg: npm install pg')
    },
  )

/** One `Server` for each host that the options name. Nothing is connected yet. */
export async function openServers(options: EngineOptions): Promise<readonly Server[]> {
  if (options.pool !== undefined) return [borrowedServer(options.pool as Pool)]
  const pg = await loadDriver()
  const settings = { application_name: 'dure', keepAlive: true, types: columnTypes, max: CONNECTIONS_MAX }
  return [options.url, ...(options.replicas ?? [])].flatMap(splitHosts).map((url) => {
    const { pool, connect } = urlPool(pg, url, settings, CONNECT_MS)
    return { checkOut: () => checkOut(pool), connect: () => connect(), close: () => pool.end() }
  })
}

/**
 * Borrows a client from the application's pool for one statement at a time. If that pool is exhausted, it uses a small
 * reserve pool with the same settings. Waiting for a free client could deadlock, because every client may be in a
 * transaction that is itself waiting for Dure.
 */
function borrowedServer(pool: Pool): Server {
  const own: PoolConfig = {
    connectionTimeoutMillis: pool.options.connectionTimeoutMillis || CONNECT_MS,
    min: 0,
    idleTimeoutMillis: 10_000,
    allowExitOnIdle: true,
  }
  const reserve = clonePool(pool, { ...own, max: RESERVE_MAX })
  return {
    async checkOut() {
      const free = pool.idleCount + pool.options.max - pool.totalCount
      if (free <= pool.waitingCount) return checkOut(reserve)
      const borrowed = await checkOut(pool)
      // Use the borrowed client only if it is idle (`I`). If the application released it in the middle of a
      // transaction, a write on it would not be committed, so use the reserve pool instead.
      if ((borrowed.client.getTransactionStatus?.() ?? 'I') === 'I') return borrowed
      borrowed.release()
      return checkOut(reserve)
    },
    connect: async () => (await checkOutSpare(pool, { ...own, types: columnTypes })).client,
    close: () => reserve.end(),
  }
}

/** Runs a statement on a pooled connection. After an error or a timeout the connection is closed, because it may be busy or lead to a former primary. */
export async function runStatement(
  server: Pick<Server, 'checkOut'>,
  text: string,
  values: readonly unknown[],
  timeoutMs: number,
): Promise<readonly Row[]> {
  const deadlineMs = performance.now() + timeoutMs
  const { client, release } = await ownIo(() => server.checkOut())
  const leftMs = deadlineMs - performance.now()
  let timer: NodeJS.Timeout | undefined
  let isBroken = leftMs > 0
  try {
    if (leftMs <= 0) throw new Error('timeout while waiting for a connection')
    // Enforce the timeout with our own timer, because older versions of pg ignore the `query_timeout` of a single
    // query.
    const { rows } = await new Promise<{ readonly rows: readonly Row[] }>((resolve, reject) => {
      timer = setTimeout(() => reject(new Error('timeout while waiting for a response')), Math.ceil(leftMs))
      ownIo(() => client.query({ text, values: [...values], types: columnTypes })).then(resolve, reject)
    })
    isBroken = false
    return rows
  } finally {
    clearTimeout(timer)
    release(isBroken)
  }
}
