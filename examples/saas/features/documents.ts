/** Saving a document also enqueues its webhook and its re-index, in the same SQL transaction. */
import { and, eq, sql } from 'drizzle-orm'
import { Hono } from 'hono'
import { z } from 'zod'
import { db } from '../connections.ts'
import { type Authenticated, documents } from '../schema.ts'
import { reindex } from './search.ts'
import { webhooks } from './webhooks.ts'

const DocumentId = z.string().regex(/^[\w-]{1,100}$/)
const Content = z.object({ body: z.string().max(100_000) })

export const documentRoutes = new Hono<Authenticated>()
  .put('/:id', async (c) => {
    const { id: tenantId, webhookUrl } = c.get('tenant')
    const id = DocumentId.parse(c.req.param('id'))
    const { body } = Content.parse(await c.req.json())

    const version = await db.transaction(async (tx) => {
      const [saved] = await tx
        .insert(documents)
        .values({ tenantId, id, body })
        .onConflictDoUpdate({
          target: [documents.tenantId, documents.id],
          set: { body, version: sql`${documents.version} + 1` },
        })
        .returning()
      const { version } = saved!
      await webhooks.add(
        { tenantId, url: webhookUrl, event: { type: 'document.saved', id, version } },
        { tx },
      )
      // A burst of edits becomes one job, which starts a second after the last edit, or 30 seconds after the first.
      const debounce = { key: `${tenantId}/${id}`, delayMs: 1_000, delayMsMax: 30_000 }
      await reindex.add({ tenantId, id }, { debounce, tx })
      return version
    })
    return c.json({ id, version })
  })
  .get('/:id', async (c) => {
    const id = DocumentId.parse(c.req.param('id'))
    const [document] = await db
      .select()
      .from(documents)
      .where(and(eq(documents.tenantId, c.get('tenant').id), eq(documents.id, id)))
    return document === undefined ? c.notFound() : c.json(document)
  })
