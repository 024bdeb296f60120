import type { Hono } from 'hono'
import type { OrderList } from './measurements.ts'
import { Narrator } from './narrator.ts'
import type { Partition } from './servers.ts'
import { waitUntil } from './wait-until.ts'

interface Shops {
  /** One instance for each replica, which reads whatever that replica has. */
  readonly plain: readonly Hono[]
  /** An instance that guarantees read-your-writes. */
  readonly consistent: Hono
}

/** The CAP theorem: a shop that reaches only stale replicas must give either a stale response or none. */
export async function showPartition(
  partition: Partition,
  { plain, consistent }: Shops,
  narrator: Narrator = new Narrator(),
): Promise<void> {
  narrator.begin('partition')
  await partition.cutOffReplicas()
  const placed = await consistent.request('/orders/ann/1/tea', { method: 'POST' })
  if (!placed.ok) throw new Error(`Ann's order failed: ${await placed.text()}`)
  const cookie = placed.headers.getSetCookie()[0]!.split(';')[0]!
  await partition.stopPrimary()

  async function listOrders(shop: Hono): Promise<OrderList> {
    const response = await shop.request('/orders/ann', { headers: { cookie } })
    const { status } = response
    return response.ok ? { status, orders: ((await response.json()) as unknown[]).length } : { status }
  }
  narrator.partition(await listOrders(plain[0]!), await listOrders(consistent))

  await partition.heal()
  for (const shop of [...plain, consistent])
    await waitUntil("every server has Ann's order", async () => (await listOrders(shop)).orders === 1)
  narrator.healed()
}
