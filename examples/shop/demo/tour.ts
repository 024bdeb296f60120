import { randomBytes } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { describeAudit } from '../audit/audit.ts'
import type { Order } from '../order/orders.ts'
import { WELCOME_GIFT } from '../payment/wallets.ts'
import type { Review } from '../user/reviews.ts'
import type { Narrator } from './narrator.ts'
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

/** Stops the tour before it explains something that has not happened. */
function requireOutcome({ id, state, reason }: Order, expected: Order['state' | 'reason']): void {
  if ((reason ?? state) !== expected)
    throw new Error(`the order ${id} should be ${expected}, but is ${reason ?? state}`)
}

/** Shows the shop in a terminal. `signal` is what stops the payment service. */
export async function tour(
  { api, audit, services }: Shop,
  signal: NodeJS.Signals,
  narrator: Narrator,
): Promise<void> {
  const { text } = narrator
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

  /** Waits until the order has ended, and returns Alice's balance. */
  async function balanceAfter({ id, total }: Order, expected: Order['state' | 'reason']): Promise<number> {
    const ended = await until(
      () => api<Order>('GET', `/orders/${id}`),
      (order) => order.state !== 'open',
    )
    requireOutcome(ended, expected)
    if (ended.state === 'shipped') spent += total
    // The balance comes from a projection, so it follows shortly after the payment.
    const { balance } = await until(
      () => api<{ balance: number }>('GET', `/wallets/${customer}`),
      (wallet) => wallet.balance === WELCOME_GIFT - spent,
    )
    return balance
  }

  console.log(text.introduction.join('\n'))

  narrator.step(text.firstOrder.title(WELCOME_GIFT))
  await until(() => api('PUT', `/customers/${customer}`, { name: 'Alice', email: `${customer}@example.com` }))
  const tea = await place({ 'tea/green': 1 })
  narrator.result(text.firstOrder.seen(tea.total, await balanceAfter(tea, 'shipped')), text.firstOrder.why)

  narrator.step(text.outage.title)
  await payment.stop(signal)
  const teapot = await place({ 'ceramics/teapot': 1 })
  requireOutcome(teapot, 'open')
  narrator.result(text.outage.seen, text.outage.why)

  narrator.step(text.review.title)
  await until(() =>
    api('PUT', `/reviews/${customer}`, { sku: 'tea/green', text: '녹차는 설탕이 필요 없어요' }),
  )
  const query = '녹차 설탕'
  const [review] = await until(
    () => api<Review[]>('GET', `/reviews?q=${encodeURIComponent(query)}`),
    (found) => found.length > 0,
  )
  narrator.result(text.review.seen(query, review!.text), text.review.why)

  narrator.step(text.recovery.title)
  await payment.start()
  narrator.result(text.recovery.seen(teapot.total, await balanceAfter(teapot, 'shipped')), text.recovery.why)

  narrator.step(text.soldOut.title)
  const jars = await place({ 'ceramics/cup': 1, 'ceramics/moon-jar': 3 })
  narrator.result(text.soldOut.seen(await balanceAfter(jars, 'sold-out')), text.soldOut.why)

  narrator.step(text.refund.title)
  const parcel = await place({ 'tea/green': 1 }, 'NO/Tromsø')
  narrator.result(text.refund.seen(await balanceAfter(parcel, 'undeliverable')), text.refund.why)

  narrator.step(text.audit.title)
  const report = await until(audit, ({ verdict }) => verdict !== 'unknown')
  if (report.verdict !== 'balanced') throw new Error(describeAudit(report))
  narrator.result(text.audit.seen(report), text.audit.why)
}
