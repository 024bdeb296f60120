import { eq } from 'drizzle-orm'
import { int, mysqlTable } from 'drizzle-orm/mysql-core'
import { drizzle } from 'drizzle-orm/mysql2'
import { Kysely, MysqlDialect } from 'kysely'
import type { Pool, PoolOptions, RowDataPacket } from 'mysql2'

const noted = mysqlTable('noted', { id: int().primaryKey(), value: int().notNull() })

type Writes = (id: number) => Promise<unknown>
type Reads = (id: number) => Promise<number | undefined>

/** How each library writes a row and reads it, with nothing but the pool. */
export const libraries: Readonly<Record<string, (pool: Pool) => readonly [Writes, Reads]>> = {
  mysql2: (pool) => [
    (id) => pool.promise().execute('insert into noted values (?, ?)', [id, id]),
    async (id) =>
      (await pool.promise().query<RowDataPacket[]>('select value from noted where id = ?', [id]))[0][0]
        ?.value,
  ],
  kysely: (pool) => {
    const db = new Kysely<{ noted: { id: number; value: number } }>({ dialect: new MysqlDialect({ pool }) })
    return [
      (id) => db.transaction().execute((tx) => tx.insertInto('noted').values({ id, value: id }).execute()),
      async (id) =>
        (await db.selectFrom('noted').select('value').where('id', '=', id).executeTakeFirst())?.value,
    ]
  },
  drizzle: (pool) => {
    const db = drizzle({ client: pool })
    return [
      (id) => db.insert(noted).values({ id, value: id }),
      async (id) => (await db.select().from(noted).where(eq(noted.id, id)))[0]?.value,
    ]
  },
}

interface SessionReset {
  readonly pool?: PoolOptions
  readonly reset: (pool: Pool) => unknown
}

const track = (variables: string): SessionReset => ({
  reset: (pool) =>
    pool
      .promise()
      .query(`set session_track_system_variables = '${variables}' /*!80000 , session_track_gtids = 'OFF' */`),
})

/** The ways in which a pooled connection loses its session settings. */
export const sessionResets: Readonly<Record<string, SessionReset>> = {
  resetOnRelease: { pool: { resetOnRelease: true }, reset: () => undefined },
  reset: { reset: (pool) => pool.once('acquire', (connection) => connection.reset(() => undefined)) },
  changeUser: {
    reset: (pool) => pool.once('acquire', (connection) => connection.changeUser({}, () => undefined)),
  },
  'tracking no variables': track(''),
  'tracking all variables': track('*'),
}
