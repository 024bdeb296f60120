import pg from 'pg'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { Dure } from '../../src/app/dure.ts'
import { postgres } from '../../src/entries/databases.ts'
import { ReferenceModel } from '../../src/ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../src/ports/key-value/reference/reference-store.ts'
import { nodeTime } from '../../src/runtime/node/node-time.ts'
import { PostgresServer, requirePostgres } from './postgres-server.ts'

interface Sale {
  readonly item: string
}

describe.runIf(requirePostgres())('projections into tables of PostgreSQL', { timeout: 60_000 }, () => {
  const server = new PostgresServer()
  beforeAll(() => server.start(), 60_000)
  afterAll(() => server[Symbol.asyncDispose]())

  test('a transaction that was rolled back says so, and takes no more statements', async () => {
    const database = postgres(server.url)
    let late: (() => Promise<unknown>) | undefined
    const swallowing = database.transaction(async (sql) => {
      late = () => sql.query('create table late (id int)')
      await sql.query('select 1 / 0').catch(() => undefined)
    })
    await expect(swallowing).rejects.toThrow('rolled the transaction back')
    await expect(late!()).rejects.toThrow('after its transaction had ended')
    await database.close()
  })

  test('each event counts once through a restart, and a new version takes the place of the old one', async () => {
    const { clock, timer } = nodeTime
    const dure = new Dure(new ReferenceStore(new ReferenceModel({ nowMs: () => clock.monotonicMs(), timer })))
    const sales = dure.topic<Sale>('sales')
    const database = postgres(server.url)
    const sold = (version: number, times: number) =>
      dure.projection<Sale>('items-sold', {
        from: sales,
        into: database,
        version,
        create: (sql) => sql.query('create table sold (item text primary key, count int not null)', []),
        handle: ({ data }, sql) =>
          sql.query(
            'insert into sold values ($1, $2) on conflict (item) do update set count = sold.count + excluded.count',
            [data.item, times],
          ),
      })
    const read = async () => {
      const client = new pg.Client(server.url)
      await client.connect()
      const { rows } = await client.query('select item, count from items_sold.sold order by item')
      await client.end()
      return Object.fromEntries(rows.map(({ item, count }) => [item, count]))
    }
    const publish = async (count: number) => {
      let cursor = ''
      for (let i = 0; i < count; i++) ({ cursor } = await sales.publish({ item: i % 2 ? 'tea' : 'rice' }))
      return cursor
    }
    await publish(120)
    const first = sold(1, 1)
    const running = await first.run()
    const during = publish(60)
    await server.kill()
    await server.start()
    await first.upTo(await during, { waitMs: 30_000 })
    expect(await read()).toEqual({ rice: 90, tea: 90 })
    const second = sold(2, 10)
    const next = await second.run()
    await second.upTo(await publish(2), { waitMs: 30_000 })
    await expect.poll(read).toEqual({ rice: 910, tea: 910 })
    await Promise.all([running, next].map((each) => each[Symbol.asyncDispose]()))
    await dure.close()
    await database.close()
  })
})
