/** A saga: each provider sells its item at once, and takes it back if the trip is compensated. */
import type { Dure } from 'dure'
import { Hono } from 'hono'
import { type Trip, tripOf } from '../trip.ts'
import type { StoredInventory } from './inventory.ts'

/** The agency's side is the saga of `trip.ts`. Its worker also resumes the sagas of crashed agencies. */
export function bookBySaga(dure: Dure): (trip: Trip) => Promise<void> {
  return async (trip) => {
    const run = await tripOf(dure).start(trip, { id: trip.id })
    await run.result()
  }
}

/** A provider's side: the routes of `bookings.ts`, but with only one item to sell. */
export function sagaRoutes(dure: Dure, inventory: StoredInventory): Hono {
  // A delayed request may arrive after its own cancellation.
  const cancelled = dure.keyspace<true>('cancelled')
  return new Hono()
    .put('/bookings/:id', async (context) => {
      const id = context.req.param('id')
      const isSold = await dure.transact(
        async (tx) => !(await tx.get(cancelled, id)).exists && inventory.take(tx, id, 'sold'),
      )
      return isSold ? context.text('sold') : context.text('nothing is left for this trip', 409)
    })
    .delete('/bookings/:id', async (context) => {
      const id = context.req.param('id')
      await dure.transact(async (tx) => {
        tx.put(cancelled, id, true)
        await inventory.release(tx, id)
      })
      return context.text('cancelled')
    })
}
