import type { Dure } from '../../../src/entries/index.ts'
import { waitFor } from '../../../src/proof/clusters/wait-for.ts'
import { defineShop, HOUR_MS, parcels, type Shop, shipParcels } from './shop.ts'

export const forever = new Promise<never>(() => {})
/** Starts something with a handler that never returns, and resolves once that handler runs. */
export const hang = (start: (handler: () => Promise<never>) => unknown) =>
  new Promise<void>((started) =>
    start(() => {
      started()
      return forever
    }),
  )
export const until = (what: string, holds: () => boolean | Promise<boolean>) =>
  waitFor(what, 30_000, async () => (await holds()) || undefined)

/** Leaves unfinished work in every block. Workers are still running when it returns; the caller kills the process. */
export async function writeShop(dure: Dure, { canSplit }: { readonly canSplit: boolean }): Promise<void> {
  const seen = new Set<string>()
  const shop = defineShop(dure, (name) => {
    seen.add(name)
    if (name === 'order/retrying/charge' || name === 'undo order/compensating/reserve')
      throw new Error('the bank is down')
    return name === 'order/crashed/charge' ? forever : undefined
  })
  if (canSplit) {
    await dure.createKeyspace('visits', { split: 'ring', partitions: 2 })
    await dure.transact((tx) => {
      for (let i = 0; i < 8; i++) tx.put(shop.visits, `page-${i}`, i)
    })
  }
  await writeJobs(shop)
  await writeEvents(dure, shop)
  await writeStreams(shop)
  shop.report()
  await hang((handler) => dure.lock('stocktaking', handler))
  await writeSagas(shop, seen)
}

async function writeJobs({ mails, invoices }: Shop): Promise<void> {
  const runOnce = async (data: string, then: 'succeed' | 'retry' | 'dead-letter') => {
    await mails.add(data, { idempotencyKey: data })
    const started = Promise.withResolvers<void>()
    await using _ = await mails.work(
      () => {
        started.resolve()
        if (then !== 'succeed') throw new Error(`no mailbox for ${data}`)
        return `sent ${data}`
      },
      { onError: () => (then === 'retry' ? 'retry' : 'dead-letter') },
    )
    await started.promise
  }
  await runOnce('done', 'succeed')
  await runOnce('dead', 'dead-letter')
  await runOnce('retrying', 'retry')
  // This worker's only slot stays occupied, so the jobs below wait.
  await mails.add('crashed', { idempotencyKey: 'crashed', priority: 9 })
  await hang((handler) => mails.work(handler))
  await mails.add('waiting', { idempotencyKey: 'waiting' })
  await mails.add('urgent', { priority: 5 })
  await mails.add('delayed', { delayMs: HOUR_MS })
  await invoices.pause()
  await invoices.add('paused')
}

async function writeEvents(dure: Dure, shop: Shop): Promise<void> {
  const { sales, shipments, shipped } = shop
  const bill = async (sale: string, then?: 'retry' | 'dead-letter') => {
    await sales.publish(sale, { idempotencyKey: sale })
    const started = Promise.withResolvers<void>()
    await using _ = await sales.subscribe(
      'billing',
      () => {
        started.resolve()
        if (then !== undefined) throw new Error(`no card for ${sale}`)
      },
      { onError: () => then ?? 'retry' },
    )
    await started.promise
  }
  await bill('alice/done')
  await bill('bob/dead', 'dead-letter')
  await bill('carol/retrying', 'retry')
  await sales.publish('carol/waiting')
  await dure.transact((tx) => tx.publish(sales, 'alice/waiting'))

  // The first event hangs, so later events of its slot are confirmed ahead of the slot's offset.
  for (const parcel of parcels) await shipments.publish(parcel)
  await shipParcels(dure, shop, (parcel) => parcel === parcels[0] && forever)
  await until('the other parcels', async () => {
    const { entries } = await shipped.query({ limit: parcels.length })
    return entries.length === parcels.length - 1
  })
}

async function writeStreams({ addToCart, carts, cartSizes }: Shop): Promise<void> {
  for (const item of ['tea', 'cup', 'pot']) await addToCart('alice', item)
  {
    await using _ = await cartSizes.run()
    await until('the projection', async () => (await cartSizes.get('alice')).value === 3)
  }
  for (const item of ['jam', 'bun']) await addToCart('alice', item)
  await carts.decide('bob', () => [{ type: 'added', item: 'tea' }])
}

async function writeSagas({ order, approval }: Shop, seen: ReadonlySet<string>): Promise<void> {
  const waitsFor = (id: string, step: string) =>
    until(`${id} to wait for ${step}`, async () => {
      const state = await order.get(id).state()
      return state?.state === 'waiting' && state.waitsFor.includes(step)
    })
  {
    await using _orders = await order.work()
    await using _approvals = await approval.work()
    await (await order.start('plain', { id: 'done' })).result()
    for (const [id, plan, step] of [
      ['sleeping', 'sleep', 'wait'],
      ['receiving', 'receive', 'note'],
      ['unread', 'sleep, receive', 'wait'],
      ['racing', 'race', 'paid'],
      ['racing-unread', 'race', 'paid'],
      ['racing-late', 'race', 'paid'],
      ['race-decided', 'race, receive', 'paid'],
      ['parent', 'child', 'manager'],
    ] as const) {
      await order.start(plan, { id })
      await waitsFor(id, step)
    }
    await until('the child', async () => (await approval.get('parent/manager').state())?.state === 'waiting')
    await order.get('unread').send('note', 'sent early', { idempotencyKey: 'note-1' })
    await order.get('race-decided').send('paid', 'by card')
    await waitsFor('race-decided', 'note')
  }
  {
    await using _ = await order.work({ concurrency: 2 })
    await order.start('plain', { id: 'retrying' })
    await order.start('fail', { id: 'compensating' })
    await Promise.all([waitsFor('retrying', 'charge'), waitsFor('compensating', 'undo reserve')])
  }
  // This worker's only slot stays occupied, so nothing below is processed.
  await order.start('plain', { id: 'crashed' })
  await order.work({ concurrency: 1 })
  await until('the step to start', () => seen.has('order/crashed/charge'))
  await order.get('racing-unread').send('paid', 'in cash')
  await order.start('plain', { id: 'new' })
}
