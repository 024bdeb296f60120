import assert from 'node:assert/strict'
import { placeOrder, TENANTS, type Tenants } from './tenants.ts'
import { leaveQuestion } from './write-hotel.ts'
import { hang, until } from './write-shop.ts'

/**
 * Leaves a completed job, a running job, waiting jobs and a pending question in each store. Store 0 moves from `a` to `b`
 * with its work. `kill` is called when the move of store 1 to `a` is decided, and neither of its copies is open.
 * With `keepSource`, stores 2 and 3 swap their servers before that. They keep their sources, and so does store 1.
 */
export async function writeTenants(stores: Tenants, kill: () => void, keepSource: boolean): Promise<void> {
  await stores.migrate((client) =>
    client.query('create table orders (id serial primary key, tenant text, invoices int default 0)'),
  )
  for (const [number, tenant] of TENANTS.entries()) {
    assert.equal(stores.storeOf(tenant).number, number)
    const { invoices, sendInvoices, tab } = stores.on(tenant)
    const run = await tab.start({}, { id: tenant })
    {
      await using _jobs = await sendInvoices()
      await using _runs = await tab.work()
      await placeOrder(stores, tenant)
      await until('the invoice', async () => (await invoices.get('order 1').state())?.state === 'done')
      await run.ask('add', 1)
    }
    await leaveQuestion(run, 'add', 10, 'pending')
    for (let i = 0; i < 2; i++) await placeOrder(stores, tenant)
  }
  assert.equal((await stores.move(0, 'b'))?.from, 'a')
  // This runs on earlier releases, which needed the option.
  const kept: object = keepSource ? { keepSource } : {}
  if (keepSource) {
    assert.equal((await stores.move(2, 'b', kept))?.from, 'a')
    assert.equal((await stores.move(3, 'a', kept))?.from, 'b')
  }
  await stores.each(({ invoices }) => hang((handler) => invoices.work(handler, { concurrency: 1 })))
  for (const tenant of TENANTS) await placeOrder(stores, tenant)
  await stores.move(1, 'a', {
    ...kept,
    onProgress: ({ step }) => step === 'opening' && kill(),
  })
  assert.fail('store 1 did not move')
}
