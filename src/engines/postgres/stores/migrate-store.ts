import type { Client } from 'pg'
import { DureError } from '../../../foundation/errors.ts'
import { findObstacles, obstaclesError } from './checks/obstacles.ts'
import { holderSql, StoreSession, storeLockSql, TURN_MS } from './store-session.ts'
import { enterStoreSql, type StoreAccess } from './store-transaction.ts'

const ASK_MS = 5_000

/**
 * Runs `change` on a session whose unqualified names mean the store's tables. It opens no transaction, because migration
 * tools open their own.
 */
export async function migrateStore(store: StoreAccess, change: (client: Client) => unknown): Promise<void> {
  const { connections, calls, home } = store
  await waitUntilOpen(store)
  const open = async (): Promise<StoreSession> => {
    const session = await home.reach(
      (host) => StoreSession.open(host, store.schema),
      (wrong) => wrong[Symbol.asyncDispose](),
    )
    try {
      await session.lock(TURN_MS)
      const announce = `pg_advisory_lock_shared(${storeLockSql('migrate', store.schema)})`
      await session.run(`select "${store.schema}".leads(), ${announce}, ${enterStoreSql(store, false)}`)
      return session
    } catch (error) {
      await session[Symbol.asyncDispose]()
      throw error
    }
  }
  await using session = await calls.run({ timeoutMs: TURN_MS }, (call) =>
    connections.acquire(call, open, (late) => late[Symbol.asyncDispose]()),
  )
  await change(session.client)
  if (session.client.getTransactionStatus() !== 'I') throw openTransactionError(store.number)
  const obstacles = await findObstacles(session, store)
  if (obstacles.length > 0)
    throw obstaclesError(`store ${store.number} was migrated, but can no longer move`, obstacles)
}

/** Waits as long as a mover is at work. An outage, or a mover that has died, fails at the usual timeout. */
async function waitUntilOpen(store: StoreAccess): Promise<void> {
  const { calls, connections, schema, home } = store
  for (let wasOpen = false; ;) {
    try {
      await calls.run(undefined, (call) => connections.query(call, { text: `select "${schema}".leads()` }))
      return
    } catch (error) {
      if (!(error instanceof DureError) || error.code !== 'timeout') throw error
      if (await isLocked(store)) continue
      // The move may have ended just now.
      if (wasOpen || (await home.directory.survey()).hostOf(store.number) === undefined) throw error
      wasOpen = true
    }
  }
}

/** A mover has the lock on every server, so those that fail can be ignored. */
async function isLocked({ home: { directory }, schema }: StoreAccess): Promise<boolean> {
  const hosts = directory.servers.flatMap((server) => directory.hostsOf(server))
  const holders = await Promise.allSettled(
    hosts.map((host) => host.runner(ASK_MS)(holderSql(storeLockSql('move', schema)))),
  )
  return holders.some((result) => result.status === 'fulfilled' && result.value.length > 0)
}

const openTransactionError = (store: number): DureError =>
  new DureError(
    'invalid',
    `the migration of store ${store} has left a transaction open, which was rolled back: commit it`,
  )
