import type { Dure, Steps } from '../../../src/entries/index.ts'

/** The wall clock of the process that wrote the data starts here, whatever the real date. */
export const WRITTEN_AT_MS = Date.parse('2025-01-01T00:00:00Z')
export const HOUR_MS = 3_600_000

/** Keys of the `shipments` topic. There are more of them than a group has slots, so some share a slot. */
export const parcels = Array.from({ length: 40 }, (_, i) => `parcel-${i}`)

export type Shop = ReturnType<typeof defineShop>

/**
 * The application whose unfinished work is in the test data. The release and today's code run these same definitions.
 *
 * `effect` stands for a call to another service. It receives a name such as `order/sleeping/charge`, and may throw or hang.
 */
export function defineShop(dure: Dure, effect: (name: string) => unknown) {
  const step = (steps: Steps, name: string) =>
    steps.step(
      name,
      async ({ key }) => {
        await effect(key)
        return `${name} done`
      },
      { undo: ({ key }) => effect(`undo ${key}`) },
    )
  const race = (steps: Steps) =>
    steps.race('answer', {
      paid: () => steps.receive<string>('paid'),
      late: () => steps.sleep('deadline', HOUR_MS),
    })
  const approval = dure.saga('approval', async (steps, subject: string) => {
    await step(steps, 'ask')
    return `${subject}: ${await steps.receive<string>('approved')}`
  })

  /** What each saga does between its first step and its last one. */
  const plans = {
    plain: async () => 'plain',
    sleep: (steps: Steps) => steps.sleep('wait', HOUR_MS).then(() => 'woke'),
    receive: (steps: Steps) => steps.receive<string>('note'),
    'sleep, receive': (steps: Steps) =>
      steps.sleep('wait', HOUR_MS).then(() => steps.receive<string>('note')),
    race: async (steps: Steps) => (await race(steps)).name,
    'race, receive': async (steps: Steps) => `${(await race(steps)).name}, ${await steps.receive('note')}`,
    child: (steps: Steps) => steps.call('manager', approval, 'refund'),
    async fail(steps: Steps): Promise<string> {
      await step(steps, 'pack')
      throw new Error('out of stock')
    },
  }
  const order = dure.saga('order', async (steps, plan: keyof typeof plans) => {
    const reserved = await step(steps, 'reserve')
    const middle = await plans[plan](steps)
    return [reserved, middle, await step(steps, 'charge')].join('; ')
  })

  const carts = dure.eventStore('carts', {
    initial: { items: [] as readonly string[] },
    evolve: (cart, event: { type: 'added'; item: string }) => ({ items: [...cart.items, event.item] }),
    snapshot: { every: 2, version: 1 },
  })
  const cartSizes = dure.projection<{ item: string }, number>('cart-sizes', {
    from: carts,
    version: 1,
    handle: async ({ key }, view) => view.put(key, ((await view.get(key)).value ?? 0) + 1),
  })

  return {
    order,
    approval,
    carts,
    cartSizes,
    mails: dure.queue<string, string>('mails'),
    invoices: dure.queue<string, string>('invoices'),
    sales: dure.topic<string>('sales', { key: (sale) => sale.split('/')[0]! }),
    shipments: dure.topic<string>('shipments', { key: (parcel) => parcel }),
    /** How often each parcel was shipped. */
    shipped: dure.keyspace<number>('shipped'),
    visits: dure.keyspace<number>('visits'),
    addToCart: (cart: string, item: string) =>
      carts.decide(cart, () => [{ type: 'added', item }], { idempotencyKey: `${cart}/${item}` }),
    report: () => dure.schedule('report', { cron: '30 * * * *' }, ({ id }) => effect(id)),
  }
}

/** Ships each parcel in the transaction that confirms its event. */
export const shipParcels = (dure: Dure, shop: Shop, before?: (parcel: string) => unknown) =>
  shop.shipments.subscribe(
    'shipping',
    async (event) => {
      await before?.(event.data)
      await dure.transact(async (tx) => {
        tx.put(shop.shipped, event.data, ((await tx.get(shop.shipped, event.data)).value ?? 0) + 1)
        tx.confirm(event)
      })
    },
    { concurrency: parcels.length },
  )
