import { expect, test } from 'vitest'
import { Dure } from '../../../../src/app/dure.ts'
import { internal } from '../../../../src/foundation/internal.ts'
import { ReferenceModel } from '../../../../src/ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../../../src/ports/key-value/reference/reference-store.ts'
import { testPostgres } from '../../../../src/proof/clusters/postgres/test-postgres.ts'
import { nodeTime } from '../../../../src/runtime/node/node-time.ts'
import { SqlSession } from '../../../../src/sql/replicas/sql-sessions.ts'
import { ask } from '../../../support/servers/ask.ts'
import { requirePostgres } from '../../../support/servers/postgres-server.ts'

const { clock, timer } = nodeTime
const dure = new Dure(new ReferenceStore(new ReferenceModel({ nowMs: () => clock.monotonicMs(), timer })))

test.runIf(requirePostgres())(
  'a session reads its own writes in each of three databases that were cloned from one',
  { timeout: 120_000 },
  async () => {
    await using servers = await testPostgres({ replicas: 3 })
    const [first, second, replica, third] = servers.urls as [string, string, string, string]
    // Three primaries with one system identifier. The two clones have the same timeline, too.
    await ask(third, 'select pg_promote()')
    await servers.promote('2')
    await using original = dure.databases({ primary: first })
    await using shop = dure.databases({ primary: second, replicas: [replica], waitMs: 1 })
    await using other = dure.databases({ primary: third })
    await ask(second, 'create table noted as select generate_series(1, 5000) as id')
    await expect.poll(() => ask(replica, 'select from noted limit 1')).toHaveLength(1)
    await expect.poll(async () => (await shop.status())[1]!.leftOut).toBe(undefined)
    await ask(replica, 'select pg_wal_replay_pause()')

    let cookie = ''
    const request = async <Result>(run: () => Promise<Result>): Promise<Result> => {
      const session = new SqlSession(cookie)
      const result = await dure[internal].databases.sessions.run(session, run)
      cookie = session.toString()
      return result
    }
    const read = async () => (await request(() => shop.pool.query('select id from noted where id = 0'))).rows
    await request(() => shop.pool.query('insert into noted values (0)'))
    for (const { pool } of [original, other]) await request(() => pool.query('create table elsewhere ()'))
    expect(await read()).toEqual([{ id: 0 }])
    expect(await read()).toEqual([{ id: 0 }])

    // Reads of the other databases do not prevent the session from using the replica.
    await ask(replica, 'select pg_wal_replay_resume()')
    await expect
      .poll(async () => {
        for (const { pool } of [original, other]) await request(() => pool.query('select from elsewhere'))
        expect(await read()).toEqual([{ id: 0 }])
        return (await shop.status())[1]!.reads
      })
      .toBeGreaterThan(0)
  },
)
