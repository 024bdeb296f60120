import pg from 'pg'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { runInProcess } from '../../../src/cli/testing/run-in-process.ts'
import { open } from '../../../src/entries/index.ts'
import { postgres } from '../../../src/entries/postgres.ts'
import { PostgresServer, requirePostgres } from '../../support/servers/postgres-server.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

describe.runIf(requirePostgres())('the public API on PostgreSQL', { timeout: 60_000 }, () => {
  const server = new PostgresServer()
  beforeAll(() => server.start(), 60_000)
  afterAll(() => server[Symbol.asyncDispose]())

  test('locks, transactions, jobs and events work, and the CLI shows them', async () => {
    const engine = postgres({ url: server.url })
    await using one = await open({ engine })
    await using two = await open({ engine })
    const run = (...args: readonly string[]) => runInProcess(['--postgres', server.url, '--json', ...args])
    const counts = two.keyspace<number>('counts')
    const mails = one.queue<string, string>('mails')
    const sales = one.topic<string>('sales')
    await Promise.all(
      Array.from({ length: 20 }, (_, i) => {
        const dure = [one, two][i % 2]!
        const own = dure.keyspace<number>('counts')
        return dure.lock('door', (lock) =>
          dure.transact(
            async (tx) => {
              tx.put(own, 'a', ((await tx.get(own, 'a')).value ?? 0) + 1)
              if (i === 0) tx.add(dure.queue<string>('mails'), 'alice')
              if (i === 0) tx.publish(dure.topic<string>('sales'), 'tea')
            },
            { holding: lock },
          ),
        )
      }),
    )
    expect((await counts.get('a')).value).toBe(20)
    expect(JSON.parse((await run('queue', 'list')).stdout)).toMatchObject({ name: 'mails', waiting: 1 })
    const sent: string[] = []
    await using _worker = await mails.work((job) => `${sent.push(job.data)}`)
    expect(await (await mails.add('bob')).result()).toBe('2')
    const seen: string[] = []
    await using _group = await sales.subscribe('count', ({ data }) => void seen.push(data))
    await sales.publish('rice')
    await expect.poll(() => seen).toEqual(['tea', 'rice'])
    expect(JSON.parse((await run('topic', 'list')).stdout)).toMatchObject({ name: 'sales', events: 2 })
  })

  test('sagas, event stores and projections continue after a restart of the server', async () => {
    const engine = postgres({ url: server.url })
    await using dure = await open({ engine })
    const carts = dure.eventStore('carts', {
      initial: 0,
      evolve: (items: number, event: { readonly count: number }) => items + event.count,
    })
    const sizes = dure.projection<{ readonly count: number }, number>('sizes', {
      from: carts,
      version: 1,
      handle: async ({ key, data }, view) => view.put(key, ((await view.get(key)).value ?? 0) + data.count),
    })
    const trip = dure.saga('trip', async (steps) => {
      const first = await steps.step('first', () => carts.decide('a', () => [{ count: 1 }]))
      await steps.sleep('a moment', 500)
      return first + (await steps.step('second', () => carts.decide('a', () => [{ count: 2 }])))
    })
    await using _building = await sizes.run()
    await using _working = await trip.work()
    const running = await trip.start(undefined, { id: 't-1' })
    await server.kill()
    await server.start()
    expect(await running.result({ waitMs: 40_000 })).toBe(4)
    await expect
      .poll(async () => (await sizes.get('a').catch(() => undefined))?.value, { timeout: 20_000 })
      .toBe(3)
  })

  test('an event, a job and a row in an application table commit atomically', async () => {
    await using dure = await open({ engine: postgres({ url: server.url }) })
    const client = new pg.Client(server.url)
    await client.connect()
    await client.query('create table orders (id text primary key)')
    const placed = dure.topic<string>('placed')
    const totals = dure.keyspace<number>('totals')
    const place = async (id: string) => {
      await client.query('begin')
      try {
        await client.query('insert into orders values ($1)', [id])
        await dure.transact(
          async (tx) => {
            tx.put(totals, 'orders', ((await tx.get(totals, 'orders')).value ?? 0) + 1)
            tx.publish(placed, id)
          },
          { tx: client },
        )
        if (id === 'bad') throw new Error('no such customer')
        await client.query('commit')
      } catch (error) {
        await client.query('rollback')
        throw error
      }
    }
    await place('o-1')
    await expect(place('bad')).rejects.toThrow('no such customer')
    await place('o-2')
    expect((await totals.get('orders')).value).toBe(2)
    const seen: string[] = []
    for await (const { data } of placed.read()) if (seen.push(data) === 2) break
    expect(seen).toEqual(['o-1', 'o-2'])

    // An event is acknowledged in the same transaction as its handler's writes, so it takes effect once even if the
    // first attempt was rolled back. Events with different keys are handled concurrently, so each has its own
    // connection.
    let tries = 0
    const pool = new pg.Pool({ connectionString: server.url })
    await using _stock = await placed.subscribe('stock', async (event) => {
      const own = await pool.connect()
      try {
        await own.query('begin')
        await own.query('insert into orders values ($1)', [`stock ${event.data}`])
        await dure.transact((tx) => tx.confirm(event), { tx: own })
        if (++tries === 1) throw new Error('the connection broke')
        await own.query('commit')
      } catch (error) {
        await own.query('rollback')
        throw error
      } finally {
        own.release()
      }
    })
    const rows = async () =>
      (await client.query("select id from orders where id like 'stock%' order by id")).rows
    await expect.poll(rows, { timeout: 20_000 }).toEqual([{ id: 'stock o-1' }, { id: 'stock o-2' }])
    expect(tries).toBe(3)
    await Promise.all([client.end(), pool.end()])

    const directory = temporaryDirectory('other')
    const other = await open({ directory })
    const refused = other.transact(() => 1, { tx: client })
    await expect(refused).rejects.toMatchObject({ code: 'unsupported' })
    await other.close()
  })
})
