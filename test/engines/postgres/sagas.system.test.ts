import { randomUUID } from 'node:crypto'
import pg from 'pg'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { type Dure, open, type Step } from '../../../src/entries/index.ts'
import { postgres } from '../../../src/entries/postgres.ts'
import { PostgresServer, requirePostgres } from '../../support/servers/postgres-server.ts'

const POLL = { timeout: 30_000 }

describe.runIf(requirePostgres())('sagas on PostgreSQL', { timeout: 60_000 }, () => {
  const server = new PostgresServer()
  beforeAll(() => server.start(), 60_000)
  afterAll(() => server[Symbol.asyncDispose]())

  const newSchema = () => `s${randomUUID().slice(0, 8)}`

  async function openStore(schema = newSchema()): Promise<Dure> {
    const dure = await open({ engine: postgres({ url: server.url, schema }) })
    onTestFinished(() => dure.close())
    await dure.store.cursor()
    return dure
  }

  async function connect(begin?: string): Promise<pg.Client> {
    const client = new pg.Client({ connectionString: server.url, application_name: 'shop' })
    await client.connect()
    onTestFinished(() => client.end())
    if (begin !== undefined) await client.query(begin)
    return client
  }

  const selectValue = async (client: pg.Client, query: string) =>
    (await client.query({ text: query, rowMode: 'array' })).rows[0]![0]

  test("a step's SQL commits once, after a rollback, a late COMMIT and an error that follows COMMIT", async () => {
    const dure = await openStore()
    const ledger = newSchema()
    const client = await connect(`create table ${ledger} (attempt int)`)
    const sessions = [await connect(), await connect(), await connect()]
    let late: unknown
    const bill = async (step: Step): Promise<number> => {
      const tx = sessions[step.attempt - 1]!
      if (step.attempt === 3) late = await sessions[1]!.query('commit').catch((error) => error)
      await tx.query(`begin; insert into ${ledger} values (${step.attempt})`)
      await dure.transact((own) => own.confirm(step, { result: step.attempt }), { tx })
      if (step.attempt !== 2) await tx.query(step.attempt === 1 ? 'rollback' : 'commit')
      throw new Error('the connection broke')
    }
    const saga = dure.saga('billing', (steps) => steps.step('bill', bill, { backoffMs: 0 }))
    await saga.work()
    expect(await (await saga.start(null, { id: 'a' })).result()).toBe(3)
    expect(late).toBeInstanceOf(pg.DatabaseError)
    expect(await selectValue(client, `select array_agg(attempt) from ${ledger}`)).toEqual([3])
  })

  test('send and cancel follow an SQL transaction, and block no other writer', async () => {
    const dure = await openStore()
    const saga = dure.saga('chat', async (steps) => [await steps.receive('a'), await steps.receive('b')])
    await saga.work()
    const run = await saga.start(null, { id: 'a' })
    const tx = await connect('begin')
    await run.send('a', 'rolled back', { tx })
    await run.cancel('rolled back', { tx })
    await tx.query('rollback; begin isolation level serializable')
    await run.send('a', 1, { tx })
    await run.send('b', 2)
    await tx.query('commit')
    expect(await run.result()).toEqual([1, 2])
    await tx.query('begin')
    await run.cancel('refunded', { tx })
    await tx.query('commit')
    await expect.poll(() => run.state(), POLL).toMatchObject({ state: 'undone', error: 'refunded' })
  })
})
