import { randomUUID } from 'node:crypto'
import pg from 'pg'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { open } from '../../../src/entries/index.ts'
import { postgres } from '../../../src/entries/postgres.ts'
import { PostgresServer, requirePostgres } from '../../support/servers/postgres-server.ts'

const call = { timeoutMs: 50_000 }

describe.runIf(requirePostgres())('the order of calls on PostgreSQL', { timeout: 60_000 }, () => {
  const server = new PostgresServer()
  beforeAll(() => server.start(), 60_000)
  afterAll(() => server[Symbol.asyncDispose]())

  async function setUp() {
    const dure = await open({ engine: postgres({ url: server.url, schema: `s${randomUUID().slice(0, 8)}` }) })
    onTestFinished(() => dure.close())
    await dure.store.cursor(call)
    const tx = new pg.Client({ connectionString: server.url })
    await tx.connect()
    onTestFinished(() => tx.end())
    await tx.query('begin')
    return { dure, tx }
  }

  test('calls in a transaction do not wait for those that its lock blocks', async () => {
    const { dure, tx } = await setUp()
    const rows = dure.keyspace<number>('rows', { indexes: { value: { by: (value: number) => value } } })
    const queue = dure.queue<number>('titles')
    const debounce = { key: 'a', delayMs: 60_000 }
    const change = (revision: number, options: { readonly tx?: pg.Client }) =>
      Promise.all([
        rows.put('a', revision, { ...call, ...options }),
        queue.add(revision, { debounce, ...call, ...options }),
        queue.schedules.put('a', { everyMs: 3_600_000 }, revision, { ...call, ...options }),
      ])
    await change(0, {})
    await rows.put('a', 1, { tx, ...call })
    const blocked = change(3, {})
    await change(2, { tx })
    await tx.query('commit')
    await blocked
    expect((await rows.get('a')).value).toBe(3)
  })

  test('overlapping calls in one transaction keep their order', async () => {
    const { dure, tx } = await setUp()
    const rows = dure.keyspace<number>('rows', { indexes: { value: { by: (value: number) => value } } })
    const { schedules } = dure.queue<number>('digests')
    const options = { tx, ...call }
    await Promise.all([rows.put('a', 1, options), rows.delete('a', options), rows.put('a', 3, options)])
    await Promise.all([
      schedules.put('a', { everyMs: 3_600_000 }, 1, options),
      schedules.delete('a', options),
    ])
    await tx.query('commit')
    expect((await rows.get('a')).value).toBe(3)
    expect(await schedules.get('a')).toBeUndefined()
  })
})
