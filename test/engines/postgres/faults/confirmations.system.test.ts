import { randomUUID } from 'node:crypto'
import pg from 'pg'
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { recordingLogger } from '../../../../src/blocks/core/testing/recording-logger.ts'
import { undoAlways } from '../../../../src/blocks/saga/testing/undo-always.ts'
import { type Claim, type Dure, DureError, open } from '../../../../src/entries/index.ts'
import { postgres } from '../../../../src/entries/postgres.ts'
import { stagingOf } from '../../../../src/ports/key-value/sql-transaction.ts'
import { PostgresServer, requirePostgres } from '../../../support/servers/postgres-server.ts'

const POLL = { timeout: 20_000 }
const UNCOMMITTED = 'the SQL transaction with its tx.confirm has not committed'
const retries = { backoffMs: 0 }

type Handle = (claim: Claim) => Promise<void>

/** Each passes one piece of work to the handler. */
const kinds: Record<string, (dure: Dure, handle: Handle) => Promise<unknown>> = {
  step: async (dure, handle) => {
    const saga = dure.saga('s', (steps) => steps.step('a', handle, retries))
    await saga.work()
    await saga.start(null, { id: 'a' })
  },
  undo: async (dure, undo) => {
    const saga = dure.saga(
      's',
      (steps) => steps.step('a', () => Promise.reject(new Error('declined')), { attempts: 1, undo }),
      undoAlways,
    )
    await saga.work()
    await saga.start(null, { id: 'a' })
  },
  job: (dure, handle) => Promise.all([dure.queue('q').work(handle, retries), dure.queue('q').add(1)]),
  batch: (dure, handle) =>
    Promise.all([
      dure.queue('q').workMany(([job]) => handle(job!), { size: 5, ...retries }),
      dure.queue('q').add(1),
    ]),
  event: async (dure, handle) => {
    await dure.topic('t').subscribe('g', handle, retries)
    await dure.topic('t').publish(1)
  },
}

describe.runIf(requirePostgres())('a confirmation in an SQL transaction', { timeout: 60_000 }, () => {
  const server = new PostgresServer()
  beforeAll(() => server.start(), 60_000)
  afterAll(() => server[Symbol.asyncDispose]())

  async function setUp() {
    const schema = `s${randomUUID().slice(0, 8)}`
    const logger = recordingLogger()
    const dure = await open({ engine: postgres({ url: server.url, schema }), logger })
    await dure.store.cursor()
    const clients: pg.Client[] = []
    onTestFinished(async () => {
      await Promise.all(clients.map((client) => client.end()))
      await dure.close()
    })
    const connect = async (): Promise<pg.Client> => {
      const client = new pg.Client(server.url)
      clients.push(client)
      await client.connect()
      return client
    }
    const reader = await connect()
    await reader.query(`create table ${schema}.invoices (attempt int)`)
    /** Inserts an invoice and confirms the claim, without committing. */
    const begin = async (claim: Claim, attempt: number, usesKeyspace = false): Promise<pg.Client> => {
      const tx = await connect()
      await tx.query(`begin; insert into ${schema}.invoices values (${attempt})`)
      await dure.transact(
        (own) => {
          if (usesKeyspace) own.put(dure.keyspace('k'), 'k', attempt)
          own.confirm(claim)
        },
        { tx },
      )
      return tx
    }
    const invoices = async () => (await reader.query(`select * from ${schema}.invoices`)).rows
    const reports = () => logger.entries.filter(({ message }) => message.includes(UNCOMMITTED)).length
    return { dure, logger, begin, invoices, reports }
  }

  const commitAfterError = (tx: pg.Client) => tx.query('select 1 / 0').catch(() => tx.query('commit'))

  describe.each(Object.entries(kinds))('of a %s', (_, start) => {
    test.each(['is rolled back', 'is rolled back with a keyspace', 'is still open'])(
      'fails the attempt if it %s',
      async (how) => {
        const { dure, begin, invoices, reports } = await setUp()
        const begun: pg.Client[] = []
        let late: Promise<unknown> | undefined
        await start(dure, async (claim) => {
          const tx = await begin(claim, begun.length + 1, how.endsWith('keyspace'))
          if (begun.push(tx) === 1) return void (how === 'is still open' || (await commitAfterError(tx)))
          await tx.query('commit')
          if (how === 'is still open') late = begun[0]!.query('commit').catch((error) => error)
        })
        await expect.poll(invoices, POLL).toEqual([{ attempt: 2 }])
        if (how === 'is still open') await expect.poll(() => late, POLL).toMatchObject({ code: 'DU001' })
        await dure.close()
        expect([begun.length, reports(), await invoices()]).toEqual([2, 1, [{ attempt: 2 }]])
      },
    )

    test.each(['commits a second transaction', 'confirms without SQL', 'catches a rejected transact'])(
      'succeeds if the handler %s',
      async (how) => {
        const { dure, begin, reports } = await setUp()
        let calls = 0
        await start(dure, async (claim) => {
          if (how === 'catches a rejected transact')
            await dure.transact((tx) => Promise.reject(tx.confirm(claim))).catch(() => {})
          else await (await begin(claim, 1)).query('rollback')
          if (how === 'commits a second transaction') await (await begin(claim, 2)).query('commit')
          if (how === 'confirms without SQL') await dure.transact((tx) => tx.confirm(claim))
          calls++
        })
        await expect.poll(() => calls, POLL).toBe(1)
        await dure.close()
        expect([calls, reports()]).toEqual([1, 0])
      },
    )
  })

  test.each([
    ['nothing', undefined],
    ['a result', { invoice: 1 }],
  ])('of a job whose handler returns %s needs no read before the result is stored', async (_, result) => {
    const { dure, begin } = await setUp()
    const queue = dure.queue<number, unknown>('q')
    const job = await queue.add(1)
    const get = vi.spyOn(dure.store, 'get')
    const handled = Promise.withResolvers()
    const worker = await queue.work(async (claim) => {
      await (await begin(claim, 1)).query('commit')
      get.mockClear()
      handled.resolve(undefined)
      return result
    })
    await handled.promise
    await worker.close()
    expect(get.mock.calls.filter(([key]) => Buffer.from(key).includes('\0end\0'))).toEqual([])
    expect(await job.result()).toEqual(result)
  })

  test('of a job that is rolled back does not overwrite the cancellation that follows it', async () => {
    const { dure, begin } = await setUp()
    const queue = dure.queue<number, unknown>('q')
    const job = await queue.add(1)
    const cancelled = Promise.withResolvers()
    const worker = await queue.work(async (claim) => {
      await (await begin(claim, 1)).query('rollback')
      cancelled.resolve(await queue.get(job.id).cancel('withdrawn'))
      return 'done'
    })
    await cancelled.promise
    await worker.close()
    await expect(job.result()).rejects.toMatchObject({ code: 'job-cancelled' })
  })

  test('of a job succeeds once if the response to its result is lost', async () => {
    const { dure, begin, reports } = await setUp()
    const staging = stagingOf(dure.store)
    const commitIfWritten = staging.commitIfWritten!.bind(staging)
    const lost = vi.spyOn(staging, 'commitIfWritten').mockImplementation(async (row, operations) => {
      await commitIfWritten(row, operations)
      throw new DureError('timeout', 'the response was lost')
    })
    const queue = dure.queue<number, unknown>('q')
    const job = await queue.add(1)
    await queue.work(async (claim) => (await begin(claim, 1)).query('commit').then(() => 'done'))
    expect(await job.result()).toBe('done')
    await dure.close()
    expect([lost.mock.calls.length, reports()]).toEqual([1, 0])
  })

  test('of a scheduled run records the run as failed, only if it is rolled back', async () => {
    const { dure, begin, invoices, reports } = await setUp()
    let runs = 0
    await dure.schedule('bill', { everyMs: 1_000 }, async (run) => {
      const tx = await begin(run, ++runs)
      await (runs === 1 ? commitAfterError(tx) : tx.query('commit'))
    })
    await expect.poll(invoices, POLL).toContainEqual({ attempt: 2 })
    await dure.close()
    expect(reports()).toBe(1)
  })
})
