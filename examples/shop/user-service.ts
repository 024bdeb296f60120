import { Hono } from 'hono'
import type { Dure } from '../../src/entries/index.ts' // 'dure' in a project of your own
import type { Service } from './running-service.ts'
import { type Post, topicsOf } from './topics.ts'

/** Customers and their posts. A post is stored immediately, and indexed for search asynchronously. */
export async function userService(dure: Dure): Promise<Service> {
  const { signUps, posts } = topicsOf(dure)
  const customers = dure.keyspace<{ name: string }>('customers')
  const texts = dure.keyspace<Post>('posts')
  const index = dure.keyspace<{ id: string }>('posts-by-word')

  const app = new Hono()
  app.put('/customers/:name', async (context) => {
    const name = context.req.param('name')
    await dure.transact(async (tx) => {
      if ((await tx.get(customers, name)).exists) return
      tx.put(customers, name, { name })
      tx.publish(signUps, { customer: name })
    })
    return context.json({ name })
  })

  app.put('/posts/:id', async (context) => {
    const { customer, text } = await context.req.json<Post>()
    const post = { id: context.req.param('id'), customer, text }
    await dure.transact((tx) => {
      tx.put(texts, post.id, post)
      tx.publish(posts, post)
    })
    return context.json(post)
  })

  app.get('/search/:word', async (context) => {
    const found: string[] = []
    for await (const { value } of index.list({ prefix: `${context.req.param('word')}/` }))
      found.push(value.id)
    return context.json(found)
  })

  const indexing = await posts.subscribe('search', async (post) => {
    const { id, text } = post.data
    await dure.transact((tx) => {
      for (const word of new Set(text.toLowerCase().match(/\p{L}+/gu))) tx.put(index, `${word}/${id}`, { id })
      tx.confirm(post)
    })
  })
  return { app, subscriptions: [indexing] }
}
