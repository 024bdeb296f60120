// biome-ignore lint/suspicious/noTsIgnore: where the types of mysql2 are there, nothing is wrong
/** @ts-ignore: without the types of mysql2 it is `any`; only users of MariaDB need them */

import type { Pool as CallbackPool } from 'mysql2'
// biome-ignore lint/suspicious/noTsIgnore: as above
/** @ts-ignore: as above */
import type { Pool } from 'mysql2/promise'
import { routedAddresses } from '../../../drivers/routed-addresses.ts'
import { described } from '../../../foundation/text/described.ts'
import { refuseArgument } from '../../../ports/key-value/limits.ts'
import type { JoinableDatabase } from '../../../ports/sql/sql-database.ts'
import { checkMysqlUrl } from './check-mysql-url.ts'
import { FLAVORS } from './flavor.ts'
import { openPool } from './open-pool.ts'
import { setLockWaitTimeout, xaBranches } from './xa-branches.ts'

/**
 * Your MariaDB database, given as a URL or an existing `mysql2` pool.
 *
 * ```ts
 * import { mariadb, postgres } from 'dure/databases'
 * const both = dure.databases({ shop: postgres('postgres://app@127.0.0.1/shop'), bank: mariadb('mariadb://app@127.0.0.1/bank') })
 * ```
 *
 * Requires MariaDB 10.5 or later, and InnoDB tables (the default).
 */
export function mariadb(urlOrPool: string | CallbackPool | Pool): JoinableDatabase {
  return joinable('mariadb', urlOrPool)
}

/**
 * Your MySQL database, given as a URL or an existing `mysql2` pool.
 *
 * ```ts
 * import { mysql, postgres } from 'dure/databases'
 * const both = dure.databases({ shop: postgres('postgres://app@127.0.0.1/shop'), bank: mysql('mysql://app@127.0.0.1/bank') })
 * ```
 *
 * Requires MySQL 8.0.30 or later, InnoDB tables (the default), and the privilege `XA_RECOVER_ADMIN`.
 */
export function mysql(urlOrPool: string | CallbackPool | Pool): JoinableDatabase {
  return joinable('mysql', urlOrPool)
}

function joinable(kind: keyof typeof FLAVORS, urlOrPool: string | CallbackPool | Pool): JoinableDatabase {
  const isPool = typeof (urlOrPool as Pool | undefined)?.getConnection === 'function'
  if (typeof urlOrPool === 'string') checkMysqlUrl('the database', urlOrPool)
  if (!isPool && !(typeof urlOrPool === 'string' && /^(mariadb|mysql):\/\//.test(urlOrPool))) {
    refuseArgument(
      `the database is ${typeof urlOrPool === 'string' ? `not a ${FLAVORS[kind].name} URL` : described(urlOrPool)}`,
      `pass a URL such as "${kind}://app@127.0.0.1/shop", or a mysql2 pool`,
    )
  }
  let opened: Promise<Pool> | undefined
  const pool = (): Promise<Pool> => {
    opened ??= isPool
      ? Promise.resolve(toPromisePool(urlOrPool as Pool))
      : openPool(urlOrPool as string).then(setLockWaitTimeout)
    return opened
  }
  return {
    branches: xaBranches(pool, isPool, FLAVORS[kind]),
    isRouted: isPool && routedAddresses.has((urlOrPool as Pool).pool ?? urlOrPool),
    async close() {
      // Close the pool only if Dure created it. The caller closes a pool that it passed in.
      if (!isPool) await (await opened)?.end()
    },
  }
}

/** Returns the `mysql2/promise` form of a pool, which may have been created with mysql2's callback API. */
const toPromisePool = (pool: CallbackPool | Pool): Pool =>
  'promise' in pool && typeof pool.promise === 'function' ? pool.promise() : (pool as Pool)
