import type { Dure } from 'dure'
import { participant } from 'dure/hono'
import type { Context } from 'hono'
import { z } from 'zod'
import { accountEvents, Id, Lines } from '../common/contract.ts'
import { bodyOf, idOf, newApp } from '../common/http.ts'
import { Refusal } from '../common/refusal.ts'
import type { Service } from '../common/service.ts'
import { SUBSCRIBE_OPTIONS } from '../common/settings.ts'
import { Product, Products, type StoredProduct } from './products.ts'
import { OrderLine, Stock } from './stock.ts'

export interface ListedProduct extends StoredProduct {
  readonly sku: string
  readonly available: number
}

export interface ProductPage {
  readonly products: readonly ListedProduct[]
  readonly next: string | undefined
  /** The partitions that did not respond. */
  readonly missing: readonly number[]
}

const RESTOCK_EVERY_MS = 20_000
const Search = z
  .object({ q: z.string().max(100), category: Id, sort: z.enum(['cheapest', 'newest']), after: z.string() })
  .partial()
const Return = z.object({ customer: Id, lines: Lines })

const skuOf = (c: Context): string => `${idOf(c, 'category')}/${idOf(c, 'product')}`

/** Products and their stock. */
export async function catalogueService(dure: Dure): Promise<Service> {
  const products = await Products.open(dure)
  const stock = new Stock(dure)
  const app = newApp()

  app.get('/products', async (c) => {
    const { entries, next, missing } = await products.search(Search.parse(c.req.query()))
    const available = await stock.available(entries.map(({ key }) => key))
    const listed = entries.map(({ key, value }, i) => ({ sku: key, ...value, available: available[i]! }))
    return c.json({ products: listed, next, missing } satisfies ProductPage)
  })

  app.get('/products/:category/:product', async (c) => {
    const product = await products.get(skuOf(c))
    if (product === undefined) throw new Refusal('not-found', `there is no product ${skuOf(c)}`)
    return c.json(product)
  })

  // The product and its stock commit together, so a refused edit changes neither.
  app.put('/products/:category/:product', async (c) => {
    const product = await bodyOf(c, Product)
    const sku = skuOf(c)
    await dure.transact(async (tx) => {
      await products.saveIn(tx, sku, product)
      await stock.fillIn(tx, sku, product.shelfSize)
    })
    return c.json(product)
  })

  app.delete('/products/:category/:product', async (c) => {
    await products.remove(skuOf(c))
    return c.json({})
  })

  app.post(
    '/holds',
    participant<OrderLine>(dure, {
      try: (tx, line, hold) => stock.hold(tx, OrderLine.parse(line), hold),
      confirm: (tx, line) => stock.confirm(tx, line),
      cancel: (tx, line, hold) => stock.release(tx, line, hold),
    }),
  )

  app.put('/returns/:order', async (c) => {
    const order = idOf(c, 'order')
    const { customer, lines } = await bodyOf(c, Return)
    await stock.takeBack(lines.map((line) => ({ ...line, customer, order })))
    return c.json({})
  })

  const restock = () => dure.schedule('shop-restock', { everyMs: RESTOCK_EVERY_MS }, () => stock.restock())

  const followAccounts = () =>
    accountEvents(dure).subscribe(
      'stock',
      async ({ data }) => {
        if (data.type === 'erased') await stock.archive(data.customer)
      },
      SUBSCRIBE_OPTIONS,
    )

  return { app, workers: [restock, followAccounts] }
}
