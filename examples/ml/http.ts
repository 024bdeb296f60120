import { DureError } from 'dure'
import { type Context, Hono } from 'hono'
import { z } from 'zod'
import { Conflict, NotFound } from './errors.ts'

export const name = z.string().min(1).max(100)

/** A body that is not JSON is rejected like any other invalid body. */
export const bodyOf = async <Body>(context: Context, schema: z.ZodType<Body>): Promise<Body> =>
  schema.parse(await context.req.json().catch(() => undefined))

/** Creates an app whose error responses indicate whether anything was written. */
export const newApp = (): Hono =>
  new Hono().onError((error, context) => {
    if (error instanceof z.ZodError) return context.json({ error: z.prettifyError(error) }, 400)
    if (error instanceof NotFound) return context.json({ error: error.message }, 404)
    if (error instanceof Conflict) return context.json({ error: error.message }, 409)
    if (!(error instanceof DureError)) throw error
    if (error.code === 'invalid') return context.json({ error: error.message }, 400)
    // `failed`: the call wrote nothing. `unknown`: it may have. Either way, the request can be sent again.
    return context.json(
      { error: error.message, outcome: error.outcome },
      error.outcome === 'failed' ? 503 : 504,
    )
  })
