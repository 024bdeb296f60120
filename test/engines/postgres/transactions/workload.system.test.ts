import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import pg from 'pg'
import { describe, expect, onTestFinished, test } from 'vitest'
import { open } from '../../../../src/entries/index.ts'
import { postgres } from '../../../../src/entries/postgres.ts'
import { SeededRandom } from '../../../../src/runtime/seeded-random.ts'
import { PostgresServer, requirePostgres } from '../../../support/servers/postgres-server.ts'
import type { Order } from './application-process.ts'

// A longer run: DURE_TX_SEED=7 DURE_TX_ROUNDS=20 npm test -- test/engines/postgres/transactions/workload.system.test.ts
const SEED = Number(process.env.DURE_TX_SEED ?? 1)
const ROUNDS = Number(process.env.DURE_TX_ROUNDS ?? 1)
const PROCESSES = 3
const POLL = { timeout: 60_000 }

/** Orders with the same idempotency key have one name, because only one of them may take effect. */
const nameOf = ({ client, number, shared }: Order): string => shared ?? `${client}/${number}`

/** Runs an application, and kills it right after it has reported this many commits. */
async function runAndKill(args: readonly string[], commits: number): Promise<void> {
  const script = join(import.meta.dirname, 'application-process.ts')
  const child = spawn(process.execPath, [script, ...args], { stdio: ['ignore', 'pipe', 'inherit'] })
  onTestFinished(() => void child.kill('SIGKILL'))
  const exited = once(child, 'exit')
  let count = 0
  for await (const _ of createInterface(child.stdout)) if (++count === commits) child.kill('SIGKILL')
  expect(await exited).toEqual([null, 'SIGKILL'])
}

describe.runIf(requirePostgres())('the workload of application transactions', () => {
  test(`the feed has exactly what was committed (seed ${SEED})`, { timeout: 120_000 * ROUNDS }, async () => {
    await using server = new PostgresServer()
    await server.start()
    await using cleanup = new AsyncDisposableStack()
    const [admin, slow] = [new pg.Client(server.url), new pg.Client(server.url)]
    for (const client of [admin, slow]) {
      await client.connect()
      cleanup.defer(() => client.end())
    }
    await admin.query('create table dure.ledger (placed jsonb not null, is_counted boolean not null)')
    await using dure = await open({ engine: postgres({ url: server.url }) })
    const topic = dure.topic<Order>('orders', { key: ({ client }) => client })
    const queue = dure.queue<Order>('orders')

    // Both consumers run during the load, so that an event that appears behind the reader would be missed.
    const events: Order[] = []
    const offsets: number[] = []
    const jobs: Order[] = []
    await using _worker = await queue.work(({ data }) => void jobs.push(data), { concurrency: 20 })
    const reading = (async () => {
      for await (const { data, cursor } of topic.read()) {
        events.push(data)
        offsets.push(Number(/\d+$/.exec(cursor)))
        if (data.client === 'slow') return
      }
    })()

    // This transaction stays open during the whole load.
    const late: Order = { client: 'slow', number: 0, shared: null }
    await slow.query('begin')
    await topic.publish(late, { tx: slow })
    await queue.add(late, { tx: slow })

    const random = new SeededRandom(SEED)
    for (let round = 0; round < ROUNDS; round++) {
      await Promise.all(
        Array.from({ length: PROCESSES }, (_, i) =>
          runAndKill([server.url, 'dure', `${SEED}`, `${round}.${i}`], random.integer(30, 80)),
        ),
      )
    }
    // A killed process may have left a COMMIT in flight.
    const others = `select from pg_stat_activity where backend_type = 'client backend' and application_name = ''`
    await expect.poll(async () => (await admin.query(others)).rowCount, POLL).toBe(2)

    const { rows } = await admin.query<{ placed: Order; is_counted: boolean }>('select * from dure.ledger')
    const committed = new Set(rows.map(({ placed }) => `${placed.client}/${placed.number}`))
    const expected = [...new Set(rows.map(({ placed }) => nameOf(placed)))].sort()
    expect(expected.length).toBeGreaterThan(50)
    expect(expected.length).toBeLessThan(rows.length)
    for (const seen of [events, jobs]) {
      await expect.poll(() => seen.map(nameOf).sort(), POLL).toEqual(expected)
      expect(seen.filter(({ client, number }) => !committed.has(`${client}/${number}`))).toEqual([])
    }
    const counted = rows.filter(({ is_counted }) => is_counted).length
    expect((await dure.keyspace('totals').get('all')).value).toBe(counted)

    await slow.query('commit')
    await reading
    await expect.poll(() => jobs.slice(expected.length), POLL).toEqual([late])
    expect(events.slice(expected.length)).toEqual([late])
    expect(offsets).toEqual(events.map((_, i) => i + 1))
    const lastNumbers = new Map<string, number>()
    for (const { client, number } of events) {
      expect(number, `the order of the events of ${client}`).toBeGreaterThan(lastNumbers.get(client) ?? -1)
      lastNumbers.set(client, number)
    }
    const left = 'select id from dure.staged union all select id from dure.staged_failure'
    expect((await admin.query(left)).rows).toEqual([])
  })
})
