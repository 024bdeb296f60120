import { type BreakerState, type Dure, DureError, guard, type Step } from 'dure'
import { jsonClient, type Method } from '../common/json-client.ts'
import { Refusal } from '../common/refusal.ts'
import { KEEP_MS } from '../common/settings.ts'
import type { Order } from './orders.ts'

const ARCTIC_CIRCLE = 66.56
/** Any process of the catalogue can confirm or cancel a hold that another has placed. */
const HOLDS = { service: 'catalogue', path: '/holds' }

const chargePath = ({ customer, id }: Order): string => `/wallets/${customer}/charges/${id}`

/** What an order needs from other services. Each call is idempotent by the order's id. */
export class Fulfilment {
  paymentBreaker: BreakerState = 'closed'
  readonly #dure: Dure
  readonly #payment: (method: Method, path: string, body?: unknown) => Promise<unknown>

  constructor(dure: Dure) {
    this.#dure = dure
    // While the payment service is down, the circuit breaker fails calls at once, so they do not occupy the workers.
    this.#payment = guard(jsonClient(dure.service('payment').fetch), {
      name: 'payment',
      reportTo: dure,
      timeoutMs: 3_000,
      callsMin: 5,
      restMs: 1_000,
      isFailure: (error) => !(error instanceof Refusal),
      onBreaker: (state) => (this.paymentBreaker = state),
    })
  }

  /** Try-confirm-cancel: each line is held, and then all are confirmed, or all are released. */
  async reserveStock({ id, customer, lines }: Order, { token, attempt }: Step): Promise<void> {
    // An outage cancels a reservation permanently, so each attempt needs a new id.
    await this.#dure.reserve(
      `${id}-${token}-${attempt}`,
      async (parts) => {
        for (const line of lines) {
          try {
            await parts.try(HOLDS, { ...line, customer, order: id }, { timeoutMs: 3_000 })
          } catch (error) {
            const isDeclined = error instanceof DureError && error.code === 'not-acquired'
            throw isDeclined ? new Refusal('sold-out', `${line.sku} is sold out`) : error
          }
        }
      },
      { timeoutMs: 10_000, keepMs: KEEP_MS },
    )
  }

  async returnStock({ id, customer, lines }: Order): Promise<void> {
    await jsonClient(this.#dure.service('catalogue').fetch)('PUT', `/returns/${id}`, { customer, lines })
  }

  async charge(order: Order): Promise<void> {
    try {
      await this.#payment('PUT', chargePath(order), { coins: order.total })
    } catch (error) {
      // A new customer's wallet opens a moment later. A `Refusal`, even as the cause, would cancel the order.
      const isEarly = error instanceof Refusal && error.code === 'not-found'
      throw isEarly ? new Error(error.message) : error
    }
  }

  async refund(order: Order): Promise<void> {
    await this.#payment('DELETE', chargePath(order))
  }

  /** A mock of a carrier. It refuses some parcels after they are paid, so that you can watch a refund. */
  async bookCarrier({ city }: Order): Promise<void> {
    if (city.lat > ARCTIC_CIRCLE)
      throw new Refusal('undeliverable', `the carrier does not go to ${city.name}`)
  }
}
