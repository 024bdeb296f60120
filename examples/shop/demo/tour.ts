import { randomBytes } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { describeAudit } from '../audit/audit.ts'
import type { Order } from '../order/orders.ts'
import { WELCOME_GIFT } from '../payment/wallets.ts'
import type { Review } from '../user/reviews.ts'
import type { Shop } from './start-shop.ts'

const PATIENCE_MS = 90_000

/** Repeats a request until it succeeds with the expected response. */
async function until<Body>(request: () => Promise<Body>, isExpected = (_body: Body) => true): Promise<Body> {
  let last: unknown
  for (const deadlineMs = Date.now() + PATIENCE_MS; Date.now() < deadlineMs; await sleep(100)) {
    try {
      const body = await request()
      if (isExpected(body)) return body
      last = JSON.stringify(body)
    } catch (error) {
      last = error
    }
  }
  throw new Error(`the shop did not respond as expected for ${PATIENCE_MS / 1_000} seconds: ${last}`)
}

/** Shows the shop in a terminal. `signal` is what stops the payment service. */
export async function tour({ api, audit, services }: Shop, signal: NodeJS.Signals): Promise<void> {
  const say = console.log
  const payment = services.find(({ name }) => name === 'payment')!
  // The store may have seen an earlier tour.
  const customer = `alice-${randomBytes(3).toString('hex')}`
  let orders = 0
  let spent = 0

  function place(items: Record<string, number>, city = 'KR/Seoul'): Promise<Order> {
    const path = `/orders/${customer}-${++orders}`
    const lines = Object.entries(items).map(([sku, count]) => ({ sku, count }))
    return until(() => api<Order>('PUT', path, { customer, lines, city }))
  }

  async function showEnd({ id, total }: Order): Promise<void> {
    const { state, reason } = await until(
      () => api<Order>('GET', `/orders/${id}`),
      (order) => order.state !== 'open',
    )
    if (state === 'shipped') spent += total
    // The balance comes from a projection, so it follows shortly after the payment.
    const { balance } = await until(
      () => api<{ balance: number }>('GET', `/wallets/${customer}`),
      (wallet) => wallet.balance === WELCOME_GIFT - spent,
    )
    say(`   The order is ${state}${reason ? ` (${reason})` : ''}. Alice has ${balance} coins.`)
  }

  say('A shop of four services: user, catalogue, order and payment. Each is a process with its own data.')

  say(`\n1. Alice signs up, which gives her ${WELCOME_GIFT} coins, and orders green tea.`)
  await until(() => api('PUT', `/customers/${customer}`, { name: 'Alice', email: `${customer}@example.com` }))
  await showEnd(await place({ 'tea/green': 1 }))

  say('\n2. The payment service is killed. Alice still orders a teapot.')
  await payment.stop(signal)
  const teapot = await place({ 'ceramics/teapot': 1 })
  say(`   The order is accepted and ${teapot.state}. Its saga retries the charge.`)

  say('\n3. Meanwhile she writes a review. It is stored at once, and the search index catches up.')
  await until(() =>
    api('PUT', `/reviews/${customer}`, { sku: 'tea/green', text: '녹차는 설탕이 필요 없어요' }),
  )
  const [review] = await until(
    () => api<Review[]>('GET', '/reviews?q=녹차+설탕'),
    (found) => found.length > 0,
  )
  say(`   A search for "녹차 설탕" finds "${review!.text}".`)

  say('\n4. The payment service is started again, and charges the teapot once.')
  await payment.start()
  await showEnd(teapot)

  say('\n5. She orders a cup and three moon jars. There are only two jars, so the held cup is released.')
  await showEnd(await place({ 'ceramics/cup': 1, 'ceramics/moon-jar': 3 }))

  say('\n6. She sends tea to Tromsø. The carrier refuses it after she has paid, so the saga refunds her.')
  await showEnd(await place({ 'tea/green': 1 }, 'NO/Tromsø'))

  const report = await until(audit, ({ verdict }) => verdict !== 'unknown')
  if (report.verdict === 'unbalanced') throw new Error(describeAudit(report))
  say(`\n7. The audit finds that ${describeAudit(report)}.`)
}
