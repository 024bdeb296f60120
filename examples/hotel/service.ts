import type { Dure } from 'dure'
import type { Hono } from 'hono'
import { z } from 'zod'
import { openDesk, ways } from './desk.ts'
import { bodyOf, name, newApp } from './http.ts'

const booking = z.strictObject({ guest: name })

/** The hotel over HTTP, once for each way of booking: under `/primary`, `/log`, and `/w1r1` to `/w3r3`. */
export async function hotelService(dure: Dure): Promise<Hono> {
  const app = newApp()
  for (const way of ways) {
    const hotel = await openDesk(dure, way)
    const desk = app.basePath(typeof way === 'string' ? `/${way}` : `/w${way.write}r${way.read}`)

    desk.put('/rooms/:room', async (context) => {
      const { guest } = await bodyOf(context, booking)
      const booked = await hotel.book(context.req.param('room'), guest)
      return context.json({ booked }, booked ? 200 : 409)
    })

    desk.get('/rooms/:room', async (context) => {
      const { room } = context.req.param()
      const guest = await hotel.guestIn(room)
      if (guest === undefined) return context.json({ error: `room ${room} has no booking` }, 404)
      return context.json({ guest })
    })
  }
  return app
}
