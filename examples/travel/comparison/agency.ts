import type { Dure } from 'dure'
import { Hono } from 'hono'
import type { Trip } from '../trip.ts'
import { bookBySaga } from './by-saga.ts'
import { bookByTcc } from './by-tcc.ts'
import { bookByTwoPhase } from './by-two-phase.ts'

export const methods = ['two-phase', 'tcc', 'saga'] as const
export type Method = (typeof methods)[number]

/** An agency with a route for each method, so that one crash interrupts all three. */
export async function comparingAgency(dure: Dure, serverUrl: string): Promise<Hono> {
  const book: Record<Method, (trip: Trip) => Promise<void>> = {
    'two-phase': bookByTwoPhase(dure, serverUrl),
    tcc: await bookByTcc(dure),
    saga: bookBySaga(dure),
  }
  const app = new Hono()
  for (const method of methods) {
    app.post(`/${method}`, async (context) => {
      await book[method](await context.req.json<Trip>())
      return context.text('booked')
    })
  }
  return app.onError((error, context) => context.text(error.message, 500))
}
