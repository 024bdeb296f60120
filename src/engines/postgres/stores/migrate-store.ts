import type { Client } from 'pg'
import { DureError } from '../../../foundation/errors.ts'
import { findObstacles, obstaclesError } from './obstacles.ts'
import { StoreSession } from './store-session.ts'
import { enterStoreSql, type StoreAccess } from './store-transaction.ts'

/** It includes the wait for another process's migration or move of the store. */
const WAIT_MS = 600_000

/**
 * Runs `change` on a session whose unqualified names mean the store's tables. It opens no transaction, because migration
 * tools open their own.
 */
export async function migrateStore(store: StoreAccess, change: (client: Client) => unknown): Promise<void> {
  const { connections, calls, home } = store
  // An outage fails at the usual timeout, and not after the long wait below.
  await calls.run(undefined, (call) => connections.query(call, { text: `select "${store.schema}".leads()` }))
  const open = async (): Promise<StoreSession> => {
    const session = await StoreSession.open(await home.host(), store.schema)
    try {
      await session.lock(WAIT_MS)
      await session.run(`select "${store.schema}".leads(), ${enterStoreSql(store, false)}`)
      return session
    } catch (error) {
      await session[Symbol.asyncDispose]()
      throw error
    }
  }
  await using session = await calls.run({ timeoutMs: WAIT_MS }, (call) =>
    connections.acquire(call, open, (late) => late[Symbol.asyncDispose]()),
  )
  await change(session.client)
  if (session.client.getTransactionStatus() !== 'I') throw openTransactionError(store.number)
  const obstacles = await findObstacles(session, store)
  if (obstacles.length > 0)
    throw obstaclesError(`store ${store.number} was migrated, but can no longer move`, obstacles)
}

const openTransactionError = (store: number): DureError =>
  new DureError(
    'invalid',
    `the migration of store ${store} has left a transaction open, which was rolled back: commit it`,
  )
