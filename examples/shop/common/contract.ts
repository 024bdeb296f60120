/** The data and the events that the services exchange. Everything else is private to one service. */
import type { Dure, Topic } from 'dure'
import { z } from 'zod'
import { KEEP_MS } from './settings.ts'
import { isSeparated } from './store.ts'

/** An id is part of keys and URLs, so it cannot contain their separators. */
export const Id = z.string().regex(/^[\w-]{1,64}$/, 'use 1 to 64 letters, digits, "-" and "_"')
export const Sku = z.string().regex(/^[\w-]{1,64}\/[\w-]{1,64}$/, 'use category/product, such as tea/green')
export const Coins = z.int().positive().max(1_000_000_000)

export const Line = z.object({ sku: Sku, count: z.int().min(1).max(99) })
export type Line = z.infer<typeof Line>

export const Lines = z
  .array(Line)
  .max(20)
  .refine((lines) => new Set(lines.map(({ sku }) => sku)).size === lines.length, 'list each product once')

const AccountEvent = z.object({
  /** `erased` follows `closed` once the customer's last order has ended and all their orders are deleted. */
  type: z.enum(['opened', 'closed', 'erased']),
  customer: Id,
})
const OrderEvent = z.object({ type: z.enum(['shipped', 'cancelled']), order: Id, customer: Id })
const ProductEvent = z.discriminatedUnion('type', [
  z.object({ type: z.literal('saved'), sku: Sku, price: Coins }),
  z.object({ type: z.literal('removed'), sku: Sku }),
])

export type AccountEvent = z.infer<typeof AccountEvent>
export type OrderEvent = z.infer<typeof OrderEvent>
export type ProductEvent = z.infer<typeof ProductEvent>

/** `keepMs` waits only for the consumer groups in the same store, so it could delete what another service still needs. */
const retention = (dure: Dure) => (isSeparated(dure) ? {} : { keepMs: KEEP_MS })

export const accountEvents = (dure: Dure): Topic<AccountEvent> =>
  dure.topic('shop-accounts', { schema: AccountEvent, key: ({ customer }) => customer, ...retention(dure) })

export const orderEvents = (dure: Dure): Topic<OrderEvent> =>
  dure.topic('shop-orders', { schema: OrderEvent, key: ({ order }) => order, ...retention(dure) })

/** Products rarely change, so their events are kept, and a projection of them can be rebuilt at any time. */
export const productEvents = (dure: Dure): Topic<ProductEvent> =>
  dure.topic('shop-products', { schema: ProductEvent, key: ({ sku }) => sku })
