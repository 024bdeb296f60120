import type pg from 'pg'
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest'
import { recordingLogger } from '../../../../src/blocks/core/testing/recording-logger.ts'
import type { Dure } from '../../../../src/entries/index.ts'
import { requirePooler, startPooler } from '../../../support/servers/pooler.ts'
import { connect, createDatabase, openOn } from '../../../support/servers/postgres-databases.ts'
import { PostgresServer, requirePostgres } from '../../../support/servers/postgres-server.ts'

/** PgBouncer's `default_pool_size`. */
const POOL_SIZE = 20
const PATIENT = { timeoutMs: 30_000 }
const POLL = { timeout: 30_000 }

describe.runIf(requirePostgres() && requirePooler())(
  'PostgreSQL behind a full pooler',
  { timeout: 90_000 },
  () => {
    const server = new PostgresServer()
    const cleanup = new AsyncDisposableStack()
    let url: string
    beforeAll(async () => {
      await cleanup.use(server).start()
      url = await startPooler(server.url, cleanup)
    }, 60_000)
    afterAll(() => cleanup.disposeAsync())
    beforeEach(() => {
      const warning = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
      onTestFinished(() => warning.mockRestore())
    })

    /** Opens a transaction on each server connection of the pool. */
    async function fill(): Promise<readonly pg.Client[]> {
      const clients = await Promise.all(Array.from({ length: POOL_SIZE }, () => connect(url)))
      await Promise.all(clients.map((client) => client.query('begin')))
      return clients
    }
    const commit = (clients: readonly pg.Client[]) => Promise.all(clients.map((tx) => tx.query('commit')))

    const firstCalls: Record<string, (dure: Dure, tx: pg.Client) => Promise<unknown>> = {
      add: (dure, tx) => dure.queue('mails').add(1, { tx }),
      publish: (dure, tx) => dure.topic('orders').publish(1, { tx }),
      start: (dure, tx) => dure.saga('order', async () => {}).start(1, { id: 'a', tx }),
      transact: (dure, tx) =>
        dure.transact(
          async (step) => {
            const pages = dure.keyspace('pages')
            for (const key of ['a', 'b', 'c']) await step.get(pages, key)
            step.put(pages, 'a', 1)
          },
          { tx },
        ),
    }

    test.for(Object.keys(firstCalls))(
      '%s with tx needs no second connection in a new process',
      async (name) => {
        const logger = recordingLogger()
        const dure = await openOn(url, { logger })
        const clients = await fill()
        await firstCalls[name]!(dure, clients[0]!)
        await commit(clients)
        await dure.cursor(PATIENT)
        expect(logger.events()).toEqual([])
      },
    )

    test('a call with tx works after another call has timed out in the pooler', async () => {
      const mails = (await openOn(url)).queue('later')
      await mails.count(PATIENT)
      const clients = await fill()
      await expect(mails.count({ timeoutMs: 3_000 })).rejects.toMatchObject({ code: 'timeout' })
      await Promise.all(clients.map((tx) => mails.add(1, { tx })))
      await commit(clients)
      expect(await mails.count(PATIENT)).toMatchObject({ waiting: POOL_SIZE })
    })

    test('a first call that needs a migration names the remedy, and leaves its transaction usable', async () => {
      const mails = (await openOn(url, { schema: 'missing' })).queue('mails')
      const clients = await fill()
      const tx = clients[0]!
      await expect(mails.add(1, { tx, timeoutMs: 3_000 })).rejects.toMatchObject({
        outcome: 'failed',
        message: expect.stringContaining('run dure migrate'),
      })
      await commit(clients.slice(1))
      await mails.add(1, { tx, ...PATIENT })
      await commit([tx])
      expect(await mails.count()).toMatchObject({ waiting: 1 })
    })

    test("a first call with another store's transaction is reported once the engine has connected", async () => {
      const otherUrl = await createDatabase(server.url)
      await (await openOn(otherUrl)).cursor(PATIENT)
      const logger = recordingLogger()
      const mails = (await openOn(url, { logger })).queue('mails')
      const [clients, tx] = [await fill(), await connect(otherUrl)]
      await tx.query('begin')
      await mails.add(1, { tx })
      await commit(clients)
      await mails.count(PATIENT)
      expect(logger.events()).toContain('transaction-of-other-store')
      await expect(mails.add(1, { tx })).rejects.toThrow('does not hold this store')
    })

    test('a lease that starves names the pooler, and one with a pool of its own survives', async () => {
      const logger = recordingLogger()
      const kept = await (await openOn(`${url}_dure`)).lease({ ttlMs: 3_000, ...PATIENT })
      const starved = await (await openOn(url, { logger })).lease({ ttlMs: 4_000, ...PATIENT })
      const clients = await fill()
      await expect.poll(() => starved.signal.aborted, POLL).toBe(true)
      expect(logger.entries.find(({ event }) => event === 'pooler-full')?.message).toContain(
        'default_pool_size',
      )
      expect(kept.signal.aborted).toBe(false)
      await commit(clients)
    })

    test('with a pool of its own, Dure migrates and confirms while handlers fill the other pool', async () => {
      const dure = await openOn(`${url}_dure`, { schema: 'own_pool' })
      const reports = dure.queue<number>('reports')
      const clients = await fill()
      const jobs = await reports.addMany([...clients.keys()], PATIENT)
      await using _worker = await reports.work(
        async (job) => {
          const tx = clients[job.data]!
          await dure.transact((step) => step.confirm(job), { tx })
          await tx.query('commit')
        },
        { concurrency: POOL_SIZE },
      )
      await Promise.all(jobs.map((job) => job.result({ waitMs: 30_000 })))
      expect(await reports.count()).toMatchObject({ waiting: 0, failed: 0 })
    })
  },
)
