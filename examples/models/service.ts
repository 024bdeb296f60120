import type { Hono } from 'hono'
import { z } from 'zod'
import type { Dure } from '../../src/entries/index.ts' // 'dure' in a project of your own
import { bodyOf, name, newApp } from '../serve/http.ts'
import { ExperimentLog } from './experiment-log.ts'
import { InferenceCache } from './inference-cache.ts'
import { Registry } from './registry.ts'

const text = z.string().min(1).max(2_000)
const registration = z.strictObject({ weights: text })
const promotion = z.strictObject({ version: z.int().positive() })
const question = z.strictObject({ input: text })
const note = z.strictObject({ text, after: name.exactOptional() })

/** The registry, the experiment log and the cache over HTTP. */
export async function modelsService(dure: Dure): Promise<Hono> {
  const registry = new Registry(dure)
  const log = await ExperimentLog.open(dure)
  let computations = 0
  // Call your own model here.
  const cache = new InferenceCache(dure, async ({ input }) => {
    computations++
    return input.includes('prize')
  })
  const app = newApp()

  app.post('/models/:model/versions', async (context) => {
    const { weights } = await bodyOf(context, registration)
    return context.json({ version: await registry.register(context.req.param('model'), weights) })
  })

  app.put('/models/:model/live', async (context) => {
    const { version } = await bodyOf(context, promotion)
    await registry.promote(context.req.param('model'), version)
    return context.body(null, 204)
  })

  app.post('/models/:model/answers', async (context) => {
    const { model } = context.req.param()
    const { input } = await bodyOf(context, question)
    const version = await registry.live(model)
    return context.json({ version, answer: await cache.ask({ model, version, input }) })
  })

  app.get('/computations', (context) => context.json({ computations }))

  app.put('/notes/:id', async (context) => {
    await log.note(context.req.param('id'), await bodyOf(context, note))
    return context.body(null, 204)
  })

  app.get('/notes/:id/lineage', async (context) => context.json(await log.lineage(context.req.param('id'))))
  return app
}
