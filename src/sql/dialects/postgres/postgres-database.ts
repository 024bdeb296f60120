// biome-ignore lint/suspicious/noTsIgnore: where the types of pg are there, nothing is wrong
/** @ts-ignore: without the types of pg it is `any`; only users of PostgreSQL need them */

import type { Pool } from 'pg'
import { addressOf } from '../../../drivers/postgres/address-of.ts'
import { checkOut } from '../../../drivers/postgres/check-out.ts'
import { isTransactionAborted, isTransientServerError } from '../../../drivers/postgres/server-errors.ts'
import { checkPostgresUrl } from '../../../drivers/postgres/url-parameters.ts'
import { urlPool } from '../../../drivers/postgres/url-pool.ts'
import { routedAddresses } from '../../../drivers/routed-addresses.ts'
import { driverError } from '../../../foundation/driver-error.ts'
import { messageOf } from '../../../foundation/error-details.ts'
import { DureError } from '../../../foundation/errors.ts'
import { described } from '../../../foundation/text/described.ts'
import { refuseArgument } from '../../../ports/key-value/limits.ts'
import type { SqlTransaction } from '../../../ports/key-value/sql-transaction.ts'
import type { SqlDatabase } from '../../../ports/sql/sql-database.ts'
import { whileOpen } from '../../../ports/sql/while-open.ts'
import { refuseInnerCommit } from '../inner-commit.ts'
import { preparedBranches } from './prepared-branches.ts'
import { endsTransaction } from './replicas/statement-kind.ts'

const CONNECT_MS = 5_000

/**
 * Your PostgreSQL database, given as a URL or an existing `pg` pool.
 *
 * ```ts
 * import { postgres } from 'dure/databases'
 * const openOrders = dure.projection('open-orders', { from: orders, into: postgres('postgres://app@127.0.0.1/shop'), version: 1, handle })
 * ```
 */
export function postgres(urlOrPool: string | Pool): SqlDatabase {
  const isPool = typeof (urlOrPool as Pool | undefined)?.connect === 'function'
  if (typeof urlOrPool === 'string') checkPostgresUrl('the database', urlOrPool)
  if (!isPool && !(typeof urlOrPool === 'string' && /^postgres(ql)?:\/\//.test(urlOrPool))) {
    refuseArgument(
      `the database is ${typeof urlOrPool === 'string' ? 'not a PostgreSQL URL' : described(urlOrPool)}`,
      'pass a URL such as "postgres://app@127.0.0.1/shop", or a pg pool',
    )
  }
  let opened: Promise<Pool> | undefined
  const pool = (): Promise<Pool> => {
    opened ??= isPool ? Promise.resolve(urlOrPool as Pool) : openPool(urlOrPool as string)
    return opened
  }
  const { releaseAll, ...branches } = preparedBranches(
    pool,
    () => addressOf(urlOrPool),
    rethrowTranslated,
    rethrowAfterCommit,
  )
  return {
    kind: 'postgres',
    async transaction(run) {
      const { client, release } = await checkOut(await pool()).catch(rethrowTranslated)
      let isBroken = true
      let isOpen = true
      try {
        await client.query('begin')
        const guarded = refuseInnerCommit(client as SqlTransaction, endsTransaction)
        const result = await run(whileOpen(guarded.sql, 'PostgreSQL', () => isOpen))
        isOpen = false
        guarded.check()
        // After a statement has failed, PostgreSQL answers a commit with a rollback and without an error.
        if ((await client.query('commit').catch(rethrowAfterCommit)).command === 'ROLLBACK') {
          throw new DureError(
            'invalid',
            'PostgreSQL rolled the transaction back, because a statement failed and its error was caught: rethrow it, or use a savepoint',
          )
        }
        isBroken = false
        return result
      } catch (error) {
        isOpen = false
        isBroken = await client.query('rollback').then(
          () => false,
          () => true,
        )
        return rethrowTranslated(error)
      } finally {
        release(isBroken)
      }
    },
    branches,
    isRouted: isPool && routedAddresses.has(urlOrPool as Pool),
    async close() {
      releaseAll()
      // Close the pool only if Dure created it. The caller closes a pool that it passed in.
      if (!isPool) await (await opened)?.end()
    },
  }
}

async function openPool(url: string): Promise<Pool> {
  const { default: pg } = await import('pg').catch((cause: unknown) => {
    throw driverError('pg', cause, 'databases on PostgreSQL need the package pg: npm install pg')
  })
  return urlPool(pg, url, { max: 4, connectionTimeoutMillis: CONNECT_MS }, CONNECT_MS).pool
}

/** Rethrows the error of a statement that ends a transaction, which may have succeeded nevertheless. */
function rethrowAfterCommit(error: unknown): never {
  if (isTransactionAborted(error)) rethrowTranslated(error)
  const message = `PostgreSQL did not confirm the end of the transaction: ${messageOf(error)}`
  throw new DureError('unavailable', message, { outcome: 'unknown', retryable: true, cause: error })
}

function rethrowTranslated(error: unknown): never {
  if (!isTransientServerError(error)) throw error
  throw new DureError('unavailable', `PostgreSQL: ${(error as Error).message}`, {
    retryable: true,
    cause: error,
  })
}
