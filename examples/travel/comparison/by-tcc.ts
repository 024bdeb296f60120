/** Try-confirm-cancel: each provider first reserves its item, and later sells or frees it. */
import type { Dure } from 'dure'
import { participant } from 'dure/hono'
import { Hono } from 'hono'
import { addressesOf, type Trip } from '../trip.ts'
import { providers, type StoredInventory } from './inventory.ts'

/** A reservation that has no decision after this time is cancelled. */
export const RESERVATION_TIMEOUT_MS = 15_000

/** The agency's side. From this call on, the process also ends the reservations of crashed agencies. */
export async function bookByTcc(dure: Dure): Promise<(trip: Trip) => Promise<void>> {
  // Recovery starts with a process's first reservation, so make an empty one instead of waiting for a customer.
  await dure.reserve(`start-${crypto.randomUUID()}`, () => {})

  // When the function returns, Dure stores the decision, and each provider confirms.
  return (trip) =>
    dure.reserve(
      trip.id,
      async (parts) => {
        for (const provider of providers) {
          const { value: url } = await addressesOf(dure).get(provider)
          if (url === undefined) throw new Error(`the ${provider} has not started yet`)
          await parts.try(`${url}/reservations`, trip)
        }
      },
      { timeoutMs: RESERVATION_TIMEOUT_MS },
    )
}

/** A provider's side. Each of the three functions is a local transaction, which commits at once. */
export const tccRoutes = (dure: Dure, inventory: StoredInventory): Hono =>
  new Hono().post(
    '/reservations',
    participant<Trip>(dure, {
      async try(tx, { id }) {
        if (!(await inventory.take(tx, id, 'reserved'))) throw new Error('nothing is left')
      },
      async confirm(tx, { id }) {
        // The reservation guarantees that this succeeds.
        await inventory.take(tx, id, 'sold')
      },
      cancel: (tx, { id }) => inventory.release(tx, id),
    }),
  )
