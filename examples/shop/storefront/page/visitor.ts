/** The visitor's account, cart and orders. */
import { signal } from '@preact/signals'
import type { Line } from '../../common/contract.ts'
import type { ListedOrder, NewOrder } from '../../order/order-service.ts'
import { call, newId, poll, Refused } from './api.ts'

const customer: string = (localStorage.customer ??= newId('visitor'))
const COUNT_MAX = 99
export const DEPOSIT = 100

let isSignedUp = false
export const wallet = poll(async () => {
  if (!isSignedUp)
    await call('PUT', `/customers/${customer}`, { name: 'Visitor', email: `${customer}@example.com` })
  isSignedUp = true
  return call<{ balance: number }>('GET', `/wallets/${customer}`).catch((error: unknown) => {
    // The wallet is opened shortly after the sign-up.
    if (!(error instanceof Refused)) throw error
    return undefined
  })
}, 2_000)

export const orders = poll(() => call<ListedOrder[]>('GET', `/customers/${customer}/orders`), 1_500)

export const cart = signal<readonly Line[]>([])
/** Undefined until the cart is loaded. */
let savedCart: readonly Line[] | undefined
let cartRequests: Promise<unknown> = Promise.resolve()

/** Tabs share the visitor, so each tells the others of its changes. The tab that made a change saves it. */
const otherTabs = new BroadcastChannel(`cart of ${customer}`)
otherTabs.onmessage = ({ data: lines }: MessageEvent<Line[]>) => receiveCart(lines)

/** What the visitor has added before the cart was loaded is added to it. */
function receiveCart(lines: readonly Line[]): void {
  const added = savedCart === undefined ? cart.value : []
  cart.value = lines
  savedCart = lines
  for (const { sku, count } of added) changeCart(sku, count)
}

/** Loads the cart once, and then saves its changes, in order. A save that fails is repeated. */
export const cartSync = poll(() => (cartRequests = cartRequests.then(syncCart, syncCart)), 2_000)

async function syncCart(): Promise<void> {
  if (savedCart === undefined) {
    const stored = await call<Line[]>('GET', `/carts/${customer}`)
    // Another tab may have sent a newer cart meanwhile.
    if (savedCart === undefined) receiveCart(stored)
  }
  const lines = cart.value
  if (lines === savedCart) return
  await call('PUT', `/carts/${customer}`, lines)
  savedCart = lines
}

export function changeCart(sku: string, change: number): void {
  const lines = cart.value.some((line) => line.sku === sku) ? cart.value : [...cart.value, { sku, count: 0 }]
  cart.value = lines
    .map((line) => (line.sku === sku ? { sku, count: Math.min(COUNT_MAX, line.count + change) } : line))
    .filter(({ count }) => count > 0)
  if (savedCart !== undefined) otherTabs.postMessage(cart.value)
  void cartSync.refresh()
}

/**
 * Creates a resource under a new id. The id is kept until the shop confirms the request, so pressing the button again
 * after a timeout, or after a reload, cannot create a second one.
 */
export async function createOnce<Created>(
  collection: string,
  prefix: string,
  body: object,
): Promise<Created> {
  const request = `${collection} ${JSON.stringify(body)}`
  const id: string = (sessionStorage[request] ??= newId(prefix))
  const created = await call<Created>('PUT', `${collection}/${id}`, body)
  sessionStorage.removeItem(request)
  return created
}

export async function placeOrder(city: string): Promise<void> {
  const lines = [...cart.value]
  await createOnce('/orders', 'o', { customer, lines, city } satisfies NewOrder)
  for (const { sku, count } of lines) changeCart(sku, -count)
  void orders.refresh()
}

export async function deposit(): Promise<void> {
  await createOnce(`/wallets/${customer}/deposits`, 'd', { coins: DEPOSIT })
  await wallet.refresh()
}
