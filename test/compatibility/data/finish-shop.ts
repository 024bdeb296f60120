import { expect } from 'vitest'
import { Dure, type KeyValueStore } from '../../../src/entries/index.ts'
import { nodeTime } from '../../../src/runtime/node/node-time.ts'
import { eventually, waitMs } from '../../support/waiting.ts'
import { defineShop, HOUR_MS, parcels, type Shop, shipParcels, WRITTEN_AT_MS } from './shop.ts'

/**
 * Finishes all the work that `writeShop` left, with today's code. The wall clock starts five minutes after the data was written,
 * and then jumps by an hour, past all delays and deadlines.
 */
export async function finishShop(store: KeyValueStore, { isSplit }: { readonly isSplit: boolean }) {
  let shiftMs = WRITTEN_AT_MS + 5 * 60_000 - Date.now()
  const clock = { ...nodeTime.clock, wallMs: () => Date.now() + shiftMs }
  const dure = new Dure(store, { ...nodeTime, clock })
  const effects: string[] = []
  const shop = defineShop(dure, (name) => effects.push(name))
  const sent: string[] = []
  const sendMails = () =>
    shop.mails.work(({ data, attempt }) => {
      sent.push(`${data}, attempt ${attempt}`)
      return `sent ${data}`
    })

  await Promise.all([
    finishJobs(shop, sendMails),
    finishEvents(dure, shop),
    finishStreams(shop),
    finishSagas(shop),
    dure.lock('stocktaking', () => {}, { waitMs }),
  ])
  expect(sent.splice(0).sort()).toEqual([
    'crashed, attempt 2',
    'dead, attempt 1',
    'retrying, attempt 2',
    'urgent, attempt 1',
    'waiting, attempt 1',
  ])
  const charged = [
    'crashed',
    'new',
    'parent',
    'race-decided',
    'racing',
    'racing-unread',
    'receiving',
    'retrying',
  ]
  expect(effects.splice(0).sort()).toEqual(
    [
      ...charged.map((id) => `order/${id}/charge`),
      'order/new/reserve',
      'undo order/compensating/reserve',
    ].sort(),
  )

  shiftMs += HOUR_MS
  {
    await using _mails = await sendMails()
    await using _orders = await shop.order.work()
    await using _report = shop.report()
    await expectOrders(shop, { sleeping: 'woke', unread: 'sent early', 'racing-late': 'late' })
    await eventually(() => sent).toEqual(['delayed, attempt 1'])
    await eventually(() => effects.toSorted()).toEqual([
      'order/racing-late/charge',
      'order/sleeping/charge',
      'order/unread/charge',
      'report/2025-01-01T00:30:00.000Z',
    ])
  }
  expect(await shop.mails.count()).toMatchObject({ waiting: 0, delayed: 0, running: 0, failed: 0 })

  if (!isSplit) return
  await dure.splitKeyspace('visits', { partition: 1 })
  const visits = await all(shop.visits.list())
  expect(visits.map(({ key, value }) => `${key} ${value}`).sort()).toEqual(
    Array.from({ length: 8 }, (_, i) => `page-${i} ${i}`),
  )
}

async function finishJobs({ mails, invoices }: Shop, work: () => Promise<AsyncDisposable>): Promise<void> {
  const done = await mails.add('done', { idempotencyKey: 'done' })
  expect([done.isDuplicate, await done.result({ waitMs })]).toEqual([true, 'sent done'])
  const waiting = await mails.add('waiting', { idempotencyKey: 'waiting' })
  const letters = await all(mails.deadLetters())
  expect(letters).toMatchObject([{ data: 'dead', attempts: 1, error: 'no mailbox for dead' }])
  expect(await letters[0]!.replay()).toBe(true)
  await using _mails = await work()
  expect(await waiting.result({ waitMs })).toBe('sent waiting')
  await eventually(() => mails.count()).toMatchObject({ waiting: 0, delayed: 1, running: 0, failed: 0 })

  expect(await invoices.count()).toMatchObject({ waiting: 1, isPaused: true })
  const printed: string[] = []
  await using _invoices = await invoices.work(({ data }) => String(printed.push(data)))
  await invoices.resume()
  await eventually(() => printed).toEqual(['paused'])
}

async function finishEvents(dure: Dure, shop: Shop): Promise<void> {
  const { sales, shipments, shipped } = shop
  await sales.publish('alice/done', { idempotencyKey: 'alice/done' })
  expect((await all(sales.read({ follow: false }))).map(({ data }) => data)).toEqual([
    'alice/done',
    'bob/dead',
    'carol/retrying',
    'carol/waiting',
    'alice/waiting',
  ])
  const letters = await all(sales.deadLetters('billing'))
  expect(letters).toMatchObject([{ data: 'bob/dead', error: 'no card for bob/dead' }])
  expect(await letters[0]!.replay()).toBe(true)
  const billed: string[] = []
  const delivered: string[] = []
  {
    await using _billing = await sales.subscribe('billing', ({ data, attempt }) => {
      billed.push(`${data}, attempt ${attempt}`)
    })
    await using _shipping = await shipParcels(dure, shop, (parcel) => delivered.push(parcel))
    await eventually(() => billed.length).toEqual(4)
    await eventually(() => sales.groups()).toMatchObject([{ name: 'billing', events: 0, deadLetters: 0 }])
    await eventually(() => shipments.groups()).toMatchObject([{ name: 'shipping', events: 0 }])
  }
  // Sorted by key alone: events of one key stay in the order in which they were handled.
  expect(billed.sort((a, b) => a.charCodeAt(0) - b.charCodeAt(0))).toEqual([
    'alice/waiting, attempt 1',
    'bob/dead, attempt 1',
    'carol/retrying, attempt 2',
    'carol/waiting, attempt 1',
  ])
  expect(delivered).toEqual([parcels[0]])
  expect((await all(shipped.list())).map(({ value }) => value)).toEqual(parcels.map(() => 1))
}

async function finishStreams({ addToCart, carts, cartSizes }: Shop): Promise<void> {
  const items = ['tea', 'cup', 'pot', 'jam', 'bun']
  expect(await carts.get('alice')).toEqual({ state: { items }, length: 5 })
  expect((await cartSizes.get('alice')).value).toBe(3)
  await addToCart('alice', 'tea')
  expect(await addToCart('alice', 'egg')).toEqual({ items: [...items, 'egg'] })
  await using _ = await cartSizes.run()
  await eventually(() => all(cartSizes.list())).toMatchObject([
    { key: 'alice', value: 6 },
    { key: 'bob', value: 1 },
  ])
}

async function finishSagas(shop: Shop): Promise<void> {
  const { order, approval } = shop
  await using _orders = await order.work()
  await using _approvals = await approval.work()
  await order.get('receiving').send('note', 'sent today')
  await order.get('unread').send('note', 'sent twice', { idempotencyKey: 'note-1' })
  await order.get('racing').send('paid', 'by card')
  await order.get('race-decided').send('note', 'thanks')
  await approval.get('parent/manager').send('approved', 'yes')
  await expectOrders(shop, {
    done: 'plain',
    new: 'plain',
    retrying: 'plain',
    crashed: 'plain',
    receiving: 'sent today',
    racing: 'paid',
    'racing-unread': 'paid',
    'race-decided': 'paid, thanks',
    parent: 'refund: yes',
  })
  await expect(order.get('compensating').result({ waitMs })).rejects.toMatchObject({
    code: 'undone',
    message: expect.stringContaining('out of stock'),
  })
  for (const id of ['sleeping', 'unread', 'racing-late'])
    await eventually(() => order.get(id).state()).toMatchObject({ state: 'waiting' })
}

async function expectOrders({ order }: Shop, middles: Readonly<Record<string, string>>): Promise<void> {
  for (const [id, middle] of Object.entries(middles))
    expect(await order.get(id).result({ waitMs }), id).toBe(`reserve done; ${middle}; charge done`)
}

export async function all<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const found: Item[] = []
  for await (const item of items) found.push(item)
  return found
}
