import type { Dure } from 'dure'
import type { Context } from 'hono'
import { z } from 'zod'
import { Lines } from '../common/contract.ts'
import { bodyOf, idOf, newApp } from '../common/http.ts'
import { Refusal } from '../common/refusal.ts'
import type { Service } from '../common/service.ts'
import { SESSION_HEADER } from '../common/settings.ts'
import { Carts } from './carts.ts'
import { Customers, Profile } from './customers.ts'
import { mailWorkers } from './mails.ts'
import { NewReview, Reviews } from './reviews.ts'

const INDEX_EVERY_MS = 5_000
const Search = z.object({ q: z.string().max(100).default('') })

/** Customers, and their carts, reviews and mails. */
export async function userService(dure: Dure): Promise<Service> {
  const customers = await Customers.open(dure)
  const carts = await Carts.open(dure)
  const reviews = await Reviews.open(dure)
  const app = newApp()

  app.put('/customers/:id', async (c) =>
    c.json(await customers.save(idOf(c, 'id'), await bodyOf(c, Profile))),
  )

  app.get('/customers/:id', async (c) => {
    const id = idOf(c, 'id')
    const customer = await customers.get(id)
    if (customer === undefined) throw new Refusal('not-found', `there is no customer ${id}: sign up first`)
    return c.json(customer)
  })

  app.get('/customers', async (c) => {
    const { entries, next, missing } = await customers.list(c.req.query())
    return c.json({ customers: entries.map(({ key, value }) => ({ id: key, ...value })), next, missing })
  })

  app.delete('/customers/:id', async (c) => {
    const id = idOf(c, 'id')
    await carts.save(id, [])
    await customers.close(id)
    return c.json({})
  })

  const sessionOf = (c: Context) => dure.session(c.req.header(SESSION_HEADER))

  app.get('/carts/:customer', async (c) =>
    c.json(await carts.get(idOf(c, 'customer'), { session: sessionOf(c) })),
  )

  app.put('/carts/:customer', async (c) => {
    const lines = await bodyOf(c, Lines)
    const session = sessionOf(c)
    await carts.save(idOf(c, 'customer'), lines, { session })
    c.header(SESSION_HEADER, session.token)
    return c.json(lines)
  })

  app.put('/reviews/:id', async (c) => c.json(await reviews.write(idOf(c, 'id'), await bodyOf(c, NewReview))))

  app.get('/reviews', async (c) => c.json(await reviews.search(Search.parse(c.req.query()).q)))

  return { app, workers: [...mailWorkers(dure, customers), () => reviews.index(INDEX_EVERY_MS)] }
}
