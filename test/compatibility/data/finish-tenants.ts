import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import pg from 'pg'
import { expect, vi } from 'vitest'
import { runInProcess } from '../../../src/cli/testing/run-in-process.ts'
import { openStores } from '../../../src/entries/postgres.ts'
import { nodeClock } from '../../../src/runtime/node/node-clock.ts'
import { eventually, waitMs } from '../../support/waiting.ts'
import { hasTheatre } from './applications.ts'
import { WRITTEN_AT_MS } from './shop.ts'
import { databaseUrl, openTenants, placeOrder, SERVERS, TENANTS, type Tenants } from './tenants.ts'

const AGE_MS = 5 * 60_000
const TIMESTAMP = /(?<=')\d{4}-\d\d-\d\d \d\d:\d\d:[\d.]+[+-][\d:]+(?=')/g

/** Restores the stores that `writeTenants` left, five minutes later. It finishes their move and their work, and audits every row. */
export async function finishTenants(commit: string, written: string, url: string): Promise<void> {
  await restore(written, url)
  const shiftMs = WRITTEN_AT_MS + AGE_MS - Date.now()
  using _clock = vi.spyOn(nodeClock, 'wallMs').mockImplementation(() => Date.now() + shiftMs)
  await using stores = await openTenants(openStores, url)
  const openOn = (server: string) => ({ state: 'open', server })
  const hasKeptCopies = hasTheatre(commit)
  const [homeOf2, homeOf3] = hasKeptCopies ? ['b', 'a'] : ['a', 'b']
  expect(TENANTS.map((tenant) => stores.storeOf(tenant).number)).toEqual([0, 1, 2, 3])
  expect((await stores.status()).stores).toMatchObject([
    openOn('b'),
    { state: 'moving' },
    openOn(homeOf2),
    openOn(homeOf3),
  ])
  await expect(run(databaseUrl(url, 'a'), 'delete from dure_0.entry')).rejects.toThrow(/sealed|moved/)
  const migrate = () =>
    runInProcess([
      'migrate',
      '--timeout-ms',
      '30000',
      ...SERVERS.flatMap((name) => ['--server', `${name}=${databaseUrl(url, name)}`]),
    ])
  expect((await migrate()).stderr).toMatch(/no store was migrated:\s+store 1 is moving/)
  // Finishing the interrupted move balances the servers.
  expect(await stores.rebalance()).toEqual([])
  expect((await stores.status()).stores).toMatchObject(['b', 'a', homeOf2, homeOf3].map(openOn))
  expect(await migrate()).toMatchObject({ code: 0 })
  // This replaces the sealed schema that the release left on `a`.
  expect(await stores.move(0, 'a')).toMatchObject({ from: 'b', to: 'a' })
  if (hasKeptCopies) await removeKeptCopies(stores, url)

  await stores.each(async ({ invoices, sendInvoices, tab }, store) => {
    const tenant = TENANTS[store.number]!
    expect(await invoices.add(1, { idempotencyKey: 'order 1' })).toMatchObject({ isDuplicate: true })
    await placeOrder(stores, tenant)
    await using _jobs = await sendInvoices()
    await using _runs = await tab.work()
    expect(await tab.get(tenant).ask('add', undefined, { idempotencyKey: 'pending', waitMs })).toBe(11)
    await tab.get(tenant).send('close')
    expect(await tab.get(tenant).result({ waitMs })).toBe(11)
    await eventually(() => invoices.count()).toMatchObject({ waiting: 0, delayed: 0, running: 0, failed: 0 })
    await eventually(() =>
      store.transaction((tx) => tx.query('select * from orders order by id')),
    ).toMatchObject({
      rows: [1, 2, 3, 4, 5].map((id) => ({ id, tenant, invoices: 1 })),
    })
  })
}

/** Restores the stores that `writeTenants` left, and opens the kept copy of store 2 as if server `b` were lost. */
export async function reopenKeptCopy(written: string, url: string): Promise<void> {
  await restore(written, url)
  const a = databaseUrl(url, 'a')
  const { code, stderr } = await runInProcess(['stores', 'reopen', '2', 'a', '--server', `a=${a}`])
  expect(code, stderr).toBe(0)
  await expect(run(a, 'select format from dure_2.state')).resolves.toEqual([{ format: 1 }])
  const migrated = await runInProcess([
    'migrate',
    '--store',
    '2',
    '--server',
    `a=${a}`,
    '--timeout-ms',
    '30000',
  ])
  expect(migrated.code, migrated.stderr).toBe(0)
  // The fourth order was placed after the move.
  expect(await run(a, 'update dure_2_app.orders set invoices = 1 returning id')).toHaveLength(3)
  expect(
    await run(a, `select data from dure_2.jobs where queue = 'invoices' and state = 'waiting' order by 1`),
  ).toEqual([{ data: 2 }, { data: 3 }])
}

/** Store 2 moves back onto its kept copy, and the other copies are pruned. */
async function removeKeptCopies(stores: Tenants, url: string): Promise<void> {
  const keptOn = async () =>
    (await stores.status()).stores.map(({ keptCopies }) => keptCopies?.map(({ server }) => server))
  // The release has stored `keepSource` with the interrupted move of store 1.
  expect(await keptOn()).toEqual([['b'], ['b'], ['a'], ['b']])
  await expect(run(databaseUrl(url, 'a'), 'delete from dure_2_kept.orders')).rejects.toThrow(/sealed|moved/)
  expect(await stores.move(2, 'a')).toMatchObject({ from: 'b', to: 'a' })
  expect(await stores.prune()).toEqual([0, 1, 2, 3].map((store) => ({ store, server: 'b' })))
  expect(await keptOn()).toEqual(TENANTS.map(() => undefined))
}

/** Expiry follows the server's clock. The times are moved in the text of the dumps, because sealed tables refuse updates. */
async function restore(written: string, url: string): Promise<void> {
  const read = (name: string) => readFileSync(join(written, name), 'utf8')
  const shiftMs = Date.now() - AGE_MS - Date.parse(read('written-at'))
  for (const name of SERVERS) {
    await run(url, `drop database if exists ${name} with (force)`)
    await run(url, `create database ${name}`)
    await run(
      databaseUrl(url, name),
      read(`${name}.sql`).replace(TIMESTAMP, (time) => new Date(Date.parse(time) + shiftMs).toISOString()),
    )
  }
}

async function run(url: string, sql: string): Promise<unknown[]> {
  const client = new pg.Client(url)
  await client.connect()
  return (await client.query(sql).finally(() => client.end())).rows
}
