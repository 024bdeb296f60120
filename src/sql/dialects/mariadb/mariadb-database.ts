// biome-ignore lint/suspicious/noTsIgnore: where the types of mysql2 are there, nothing is wrong
/** @ts-ignore: without the types of mysql2 it is `any`; only users of MariaDB need them */

import type { Pool as CallbackPool } from 'mysql2'
// biome-ignore lint/suspicious/noTsIgnore: as above
/** @ts-ignore: as above */
import type { Pool } from 'mysql2/promise'
import { described } from '../../../foundation/described.ts'
import { refuseArgument } from '../../../ports/key-value/limits.ts'
import type { JoinableDatabase } from '../../../ports/sql/sql-database.ts'
import { checkPasswordIsEscaped } from '../../check-url.ts'
import { openPool } from './open-pool.ts'
import { setLockWaitTimeout, xaBranches } from './xa-branches.ts'

/**
 * A MariaDB of your own, by its address or by a pool of `mysql2` that you have.
 *
 * ```ts
 * import { mariadb, postgres } from 'dure/databases'
 * const both = dure.databases({ shop: postgres('postgres://app@127.0.0.1/shop'), bank: mariadb('mariadb://app@127.0.0.1/bank') })
 * ```
 *
 * It has to be MariaDB 10.5 or later, and the tables InnoDB, as they are by default.
 */
export function mariadb(urlOrPool: string | CallbackPool | Pool): JoinableDatabase {
  const isPool = typeof (urlOrPool as Pool | undefined)?.getConnection === 'function'
  if (typeof urlOrPool === 'string') checkPasswordIsEscaped('the database', urlOrPool)
  if (!isPool && !(typeof urlOrPool === 'string' && /^(mariadb|mysql):\/\//.test(urlOrPool))) {
    refuseArgument(
      `the database is ${typeof urlOrPool === 'string' ? 'no address of MariaDB' : described(urlOrPool)}`,
      'give "mariadb://app@127.0.0.1/shop", or a pool of mysql2',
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
    branches: xaBranches(pool, isPool),
    async close() {
      // A pool that was given belongs to who gave it.
      if (!isPool) await (await opened)?.end()
    },
  }
}

/** The package has two faces: `mysql2` with callbacks, and `mysql2/promise`. */
const toPromisePool = (pool: CallbackPool | Pool): Pool =>
  'promise' in pool && typeof pool.promise === 'function' ? pool.promise() : (pool as Pool)
