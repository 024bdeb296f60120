import type { Dure } from 'dure'
import { Hono } from 'hono'
import type { Trip } from './trip.ts'

interface Booking {
  readonly guest: string
  readonly isCancelled: boolean
}

export const bookingsOf = (dure: Dure, service: string) => dure.keyspace<Booking>(service)

/** Returns the reason why a service declines the booking, if it does. */
export const refusalOf = (service: string, { card }: Trip): string | undefined =>
  service === 'bank' && card === 'empty' ? 'the card has no money' : undefined

/** A hotel, an airline or a bank. Requests are idempotent: each key takes effect once. */
export function bookingService(dure: Dure, name: string, describe: (trip: Trip) => string): Hono {
  const bookings = bookingsOf(dure, name)
  const app = new Hono()

  app.put('/bookings/:key', async (context) => {
    const trip = await context.req.json<Trip>()
    const key = context.req.param('key')
    const refusal = refusalOf(name, trip)
    const booking = await dure.transact(async (tx) => {
      // An existing booking decides the response: a card may be empty because it has paid for this very trip.
      const before = await tx.get(bookings, key)
      if (before.exists) return before.value
      const decided = { guest: trip.guest, isCancelled: refusal !== undefined }
      tx.put(bookings, key, decided)
      return decided
    })
    if (!booking.isCancelled) return context.text(describe(trip))
    if (refusal !== undefined) return context.text(refusal, 402)
    // A delayed request may arrive after its own cancellation.
    return context.text('this booking was cancelled', 409)
  })

  // Records the cancellation even without a booking, so that a late booking is rejected.
  app.delete('/bookings/:key', async (context) => {
    await dure.transact(async (tx) => {
      const before = await tx.get(bookings, context.req.param('key'))
      tx.put(bookings, context.req.param('key'), {
        guest: before.value?.guest ?? 'nobody',
        isCancelled: true,
      })
    })
    return context.text('cancelled')
  })

  app.get('/guests', async (context) => {
    const guests: string[] = []
    for await (const { value } of bookings.list()) if (!value.isCancelled) guests.push(value.guest)
    return context.json(guests.sort())
  })
  return app
}
