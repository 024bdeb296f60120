import { once } from 'node:events'
import { setImmediate } from 'node:timers/promises'
import type mysql2 from 'mysql2'
import pg from 'pg'
import { vi } from 'vitest'

/** Uses of a driver's API, which must give the same result and the same rows on a routed pool. */
type Programs<Pool> = Readonly<Record<string, (pool: Pool) => Promise<unknown>>>

const INSERT = 'insert into item values (1, 1)'

const onClient = (run: (client: pg.PoolClient) => Promise<unknown>) => async (pool: pg.Pool) => {
  const client = await pool.connect()
  return run(client).finally(() => client.release())
}

export const pgPrograms: Programs<pg.Pool> = {
  'calls the callback of a query object': onClient(async (client) => {
    await new Promise((callback) => client.query({ text: 'select 1', callback } as pg.QueryConfig))
    await client.query('begin')
    await new Promise((callback) => client.query(new pg.Query(INSERT) as never, callback))
    await client.query('commit')
  }),
  'lets the caller reuse its values': onClient(async (client) => {
    const ids = [1, 2]
    const inserted = client.query('insert into item select id, id from unnest($1::int[]) id', [ids])
    ids.length = 0
    await inserted
  }),
  'finishes a commit that was submitted before release': async (pool) => {
    const client = await pool.connect()
    await client.query(`begin; ${INSERT}`)
    const committed = once(client.query(new pg.Query('select pg_sleep(0.02); commit')), 'end')
    client.release()
    await committed
  },
  'is not blocked by a cursor that was closed unread': onClient(async (client) => {
    // Like pg-cursor, this ignores `close` until it has been submitted.
    let connection: pg.Connection | undefined
    const cursor = {
      submit: (given: pg.Connection) => void (connection = given),
      close: () => connection?.sync(),
      read() {},
      handleReadyForQuery() {},
    }
    await client.query('begin')
    client.query(cursor).close()
    await client.query(`${INSERT}; commit`)
  }),
  'reports its own process ID': onClient(async (client) => {
    const pid = async () => (await client.query('select pg_backend_pid() as pid')).rows[0].pid
    const first = await pid()
    await client.query(INSERT)
    return first === (await pid())
  }),
  'reports a timeout while the write still runs': (pool) =>
    onClient(async (blocker) => {
      await blocker.query('begin')
      await blocker.query('lock table item')
      return onClient(async (client) => {
        // The write cannot finish until the lock is released, which happens only after the timeout is reported.
        const write = { text: 'delete from item where false', query_timeout: 50 }
        const [{ status }] = await Promise.allSettled([client.query(write)])
        await Promise.all([(client as unknown as pg.Client).end(), blocker.query('rollback')])
        return status
      })(pool)
    })(pool),
}

const onConnection =
  (run: (connection: mysql2.PoolConnection) => Promise<unknown>) => async (pool: mysql2.Pool) => {
    const connection = await checkOut(pool)
    return run(connection).finally(() => connection.release())
  }

const checkOut = (pool: mysql2.Pool): Promise<mysql2.PoolConnection> =>
  new Promise((resolve, reject) =>
    pool.getConnection((error, connection) => (error ? reject(error) : resolve(connection))),
  )

export const mysql2Programs: Programs<mysql2.Pool> = {
  'lets the caller reuse its values': onConnection((connection) => {
    const values = [0, 0]
    const insert = (id: number) =>
      connection.promise().query('insert into item values (?, ?)', values.fill(id))
    return Promise.all([1, 2].map(insert)).then(() => undefined)
  }),
  'finishes statements without callbacks after release': async (pool) => {
    const connection = await checkOut(pool)
    await connection.promise().beginTransaction()
    connection.query('select sleep(0.02)')
    connection.query(INSERT)
    const committed = once(connection.query('commit'), 'end')
    connection.release()
    await committed
  },
  'takes connections back with releaseConnection': async (pool) => {
    for (let id = 0; id < 12; id++) {
      const connection = await checkOut(pool)
      await connection.promise().query('insert into item values (?, ?)', [id, id])
      pool.releaseConnection(connection)
    }
  },
  'pauses a stream': onConnection(async (connection) => {
    await connection.promise().beginTransaction()
    const onRow = vi.fn(() => {
      connection.pause()
      void setImmediate().then(() => connection.resume())
    })
    await once(connection.query('select 1 union select 2 union select 3').on('result', onRow), 'end')
    await connection.promise().commit()
    return [onRow.mock.calls.length, typeof connection.threadId]
  }),
  'formats dates in the time zone of the pool': onConnection(async (connection) => [
    connection.escape(new Date(0)),
    connection.format('select ?', [new Date(0)]),
  ]),
  'emits the error of execute without a callback': onConnection(async (connection) => {
    const [error] = await once(connection.execute(`${INSERT}, (1, 1)`), 'error')
    return error.code
  }),
}
