import type { Hono } from 'hono'
import { z } from 'zod'
import type { Dure } from '../../src/entries/index.ts' // 'dure' in a project of your own
import { bodyOf, name, newApp } from '../serve/http.ts'
import { NotFound } from '../serve/not-found.ts'
import { Posts } from './posts.ts'

const INDEX_EVERY_MS = 1_000
const post = z.strictObject({ text: z.string().min(1).max(2_000) })
const search = z.object({ word: name })

/** Posts over HTTP. One of the running services maintains the index, until its client is closed. */
export async function postsService(dure: Dure): Promise<Hono> {
  const posts = await Posts.open(dure)
  posts.index(INDEX_EVERY_MS)
  const app = newApp()

  app.put('/posts/:id', async (context) => {
    const { text } = await bodyOf(context, post)
    await posts.write(name.parse(context.req.param('id')), text)
    return context.body(null, 204)
  })

  app.get('/posts/:id', async (context) => {
    const { id } = context.req.param()
    const text = await posts.read(id)
    if (text === undefined) throw new NotFound(`this node has no post ${id}`)
    return context.json({ text })
  })

  app.get('/posts', async (context) =>
    context.json(await posts.search(search.parse(context.req.query()).word)),
  )
  return app
}
