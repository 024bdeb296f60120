import type { Pool } from 'pg'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { Dure } from '../../../../src/app/dure.ts'
import { ReferenceModel } from '../../../../src/ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../../../src/ports/key-value/reference/reference-store.ts'
import { type TestPostgres, testPostgres } from '../../../../src/proof/clusters/postgres/test-postgres.ts'
import { pause } from '../../../../src/proof/clusters/wait-for.ts'
import { nodeTime } from '../../../../src/runtime/node/node-time.ts'
import type { ReplicatedDatabaseOptions } from '../../../../src/sql/dialects/postgres/replicas/replicated-database.ts'
import { ask } from '../../../support/servers/ask.ts'
import { requirePostgres } from '../../../support/servers/postgres-server.ts'

const { clock, timer } = nodeTime
const dure = new Dure(new ReferenceStore(new ReferenceModel({ nowMs: () => clock.monotonicMs(), timer })))

/** Sessions that repeatedly write a row and read it back, until they are stopped. */
class Visitors {
  readonly #pool: Pool
  readonly #running: Promise<unknown>
  #isStopping = false
  reads = 0
  /** Reads that missed a write of their own session. */
  stale = 0
  /** The errors of failed reads. */
  readonly readErrors: string[] = []
  /** Writes that had to be repeated, and those that failed for longer than a failover takes. */
  repeated = 0
  givenUp = 0

  constructor(pool: Pool, count = 4) {
    this.#pool = pool
    this.#running = Promise.all(Array.from({ length: count }, (_, i) => this.#visit(i + 1)))
  }

  async stop(): Promise<void> {
    this.#isStopping = true
    await this.#running
  }

  async #visit(visitor: number): Promise<void> {
    for (let id = visitor * 1_000_000; !this.#isStopping; id++) {
      if (!(await this.#write(id))) this.givenUp++
      try {
        const { rowCount } = await this.#pool.query('select from noted where id = $1', [id])
        this.reads++
        if (rowCount !== 1) this.stale++
      } catch (error) {
        this.readErrors.push((error as Error).message)
      }
      await pause(1)
    }
  }

  async #write(id: number): Promise<boolean> {
    for (const beganMs = performance.now(); performance.now() - beganMs < 20_000; this.repeated++) {
      try {
        await this.#pool.query('insert into noted values ($1) on conflict do nothing', [id])
        return true
      } catch {
        await pause(20)
      }
    }
    return false
  }
}

describe.runIf(requirePostgres())('databases with failing replicas', { timeout: 120_000 }, () => {
  let servers: TestPostgres
  beforeEach(async () => {
    servers = await testPostgres({ replicas: 2 })
    await ask(servers.urls[0]!, 'create table noted (id int primary key)')
  }, 60_000)
  afterEach(() => servers.close())

  const open = (options: Partial<ReplicatedDatabaseOptions> = {}) => {
    const [primary, ...replicas] = servers.urls as [string, ...string[]]
    return dure.databases({ primary, replicas, ...options })
  }
  const nothingWrong = { stale: 0, readErrors: [], repeated: 0, givenUp: 0 }

  test('no read fails when a replica is killed, restarts or hangs', async () => {
    await using db = open()
    const visitors = new Visitors(db.pool)
    await expect.poll(() => visitors.reads).toBeGreaterThan(50)
    await servers.kill('2')
    await expect.poll(async () => (await db.status())[1]).toMatchObject({ leftOut: 'away' })
    const readsThen = (await db.status())[2]!.reads
    await expect.poll(async () => (await db.status())[2]!.reads).toBeGreaterThan(readsThen + 50)
    await servers.start('2')
    await expect.poll(async () => (await db.status())[1]!.leftOut).toBe(undefined)
    await servers.pause('3')
    await expect.poll(async () => (await db.status())[2]).toMatchObject({ leftOut: 'away' })
    await servers.resume('3')
    await expect.poll(async () => (await db.status())[2]!.leftOut).toBe(undefined)
    await visitors.stop()
    expect(visitors).toMatchObject(nothingWrong)
  })

  test('a stalled replica is excluded when it lags too far, but not while there are no writes', async () => {
    await using db = open({ replicas: [servers.urls[1]!], lagMs: 1_500 })
    const written = async () =>
      (await ask(servers.urls[0]!, 'select pg_current_wal_insert_lsn()::text as at'))[0]!.at
    for (let isQuiet = false; !isQuiet;) {
      await ask(servers.urls[1]!, 'select pg_wal_replay_resume()')
      await expect.poll(async () => (await db.status())[1]!.leftOut).toBe(undefined)
      const before = await written()
      await ask(servers.urls[1]!, 'select pg_wal_replay_pause()')
      await pause(2_500)
      const { leftOut } = (await db.status())[1]!
      // A server occasionally writes WAL records on its own, and those count like any others.
      isQuiet = (await written()) === before
      if (isQuiet) expect(leftOut).toBe(undefined)
    }
    const visitors = new Visitors(db.pool, 1)
    await expect.poll(async () => (await db.status())[1]!.leftOut).toBe('behind')
    await visitors.stop()
    await ask(servers.urls[1]!, 'select pg_wal_replay_resume()')
    await expect.poll(async () => (await db.status())[1]!.leftOut).toBe(undefined)
    expect(visitors).toMatchObject(nothingWrong)
  })

  test('after a planned switchover, every session reads its own writes and continues', async () => {
    await using db = open()
    const visitors = new Visitors(db.pool)
    await expect.poll(() => visitors.reads).toBeGreaterThan(50)
    await servers.stop('1')
    await servers.promote('2')
    await servers.start('1')
    const { reads } = visitors
    await expect.poll(() => visitors.reads).toBeGreaterThan(reads + 100)
    await expect
      .poll(async () => (await db.status()).map(({ role, leftOut }) => leftOut ?? role))
      .toEqual(['replica', 'primary', 'replica'])
    await visitors.stop()
    expect(visitors).toMatchObject({ stale: 0, readErrors: [], givenUp: 0 })
  })

  test('a write that was lost in a failover is never read, even from a replica that has it', async () => {
    await using db = open()
    await db.pool.query('insert into noted values (1)')
    // Replication stops for the replica that will be promoted, and continues for the other one.
    await ask(servers.urls[1]!, `alter system set primary_conninfo = ''`)
    await ask(servers.urls[1]!, 'select pg_reload_conf()')
    await expect.poll(() => ask(servers.urls[1]!, 'select from pg_stat_wal_receiver')).toEqual([])
    await db.pool.query('insert into noted values (2)')
    await expect.poll(() => ask(servers.urls[2]!, 'select id from noted')).toEqual([{ id: 1 }, { id: 2 }])
    await servers.kill('1')
    await servers.promote('2')
    const ids = async () => (await db.pool.query('select id from noted order by id')).rows.map(({ id }) => id)
    await expect.poll(async () => (await db.status())[1]!.role).toBe('primary')
    // Many other writes overwrite the log position of the lost write.
    await db.pool.query('insert into noted select generate_series(10, 2000)')
    await db.pool.query('delete from noted where id >= 10')
    for (let i = 0; i < 20; i++) expect(await ids()).toEqual([1])
    await expect.poll(async () => (await db.status())[2]!.leftOut).toBe('another-epoch')
  })

  test('a partitioned replica is excluded, and the pool survives a restart of the primary while it is idle', async () => {
    await using db = open({ lagMs: 500 })
    await expect.poll(async () => (await db.status())[1]!.leftOut).toBe(undefined)
    await servers.cutOff(['2'])
    await db.pool.query('insert into noted values (1)')
    await expect
      .poll(async () => (await db.status()).map(({ leftOut }) => leftOut))
      .toEqual([undefined, 'behind', undefined])
    await servers.cutOff([])
    await servers.stop('1')
    await servers.start('1')
    await db.pool.query('insert into noted values (2)')
    await expect.poll(async () => (await db.status())[1]!.leftOut).toBe(undefined)
  })

  test('while there is no primary, sessions whose writes have been replicated can still read', async () => {
    await using db = open({ pool: { connectionTimeoutMillis: 500 } })
    await db.pool.query('insert into noted values (1)')
    await expect.poll(() => ask(servers.urls[1]!, 'select id from noted')).toEqual([{ id: 1 }])
    await expect.poll(() => ask(servers.urls[2]!, 'select id from noted')).toEqual([{ id: 1 }])
    await servers.kill('1')
    for (let i = 0; i < 20; i++)
      expect((await db.pool.query('select id from noted')).rows).toEqual([{ id: 1 }])
    await expect(db.pool.query('insert into noted values (2)')).rejects.toMatchObject({ code: 'unavailable' })
  })
})
