import { Hono } from 'hono'
import * as z from 'zod'
import type { OnNode, Served } from './environment.ts'
import { parse } from './parameters.ts'
import { answerMethodNotAllowed } from './refusals.ts'

const PATH = '/v1/timeline'

const EXPECTED = 'use milliseconds since 1970, as now_ms in the answer'
export const moment = (description: string) =>
  z
    .string()
    .regex(/^\d{1,16}$/, EXPECTED)
    .transform(Number)
    .refine(Number.isSafeInteger, EXPECTED)
    .optional()
    .meta({ type: 'integer', minimum: 0, maximum: Number.MAX_SAFE_INTEGER, description })

export const timelineQuery = z.strictObject({
  from: moment('After this moment, in milliseconds since 1970 by the clock of the node.'),
  to: moment('Up to this moment.'),
})

/** `/v1/timeline`: what the node was and did in the last 15 minutes. */
export function timelineRoute({ node }: Served): Hono<OnNode> {
  const routes = new Hono<OnNode>()
  routes.get(PATH, (c) => {
    const { from, to } = parse(timelineQuery, c.req.query(), 'the query')
    return c.json({ ...node.timeline({ fromMs: from, toMs: to }), status: node.status() })
  })
  routes.all(PATH, (c) => answerMethodNotAllowed(c, 'GET, HEAD'))
  return routes
}
