/** A long job that reports its progress, can be cancelled, and resumes on another worker. */
import { and, eq, gt } from 'drizzle-orm'
import { DureError } from 'dure'
import { Hono } from 'hono'
import { HTTPException } from 'hono/http-exception'
import { streamSSE } from 'hono/streaming'
import { z } from 'zod'
import { db, dure, logger } from '../connections.ts'
import { callProvider, retryUnlessDeclined } from '../providers.ts'
import { type Authenticated, documents } from '../schema.ts'

const PAGE_SIZE = 100
const Progress = z.object({ done: z.number(), total: z.number(), lastId: z.string() })

export const exportQueue = dure.queue<{ tenantId: string }, { documents: number }>('exports', {
  key: (data) => data.tenantId,
  perKey: { concurrency: 2 },
})

export const workOnExports = () =>
  exportQueue.work(
    async (job) => {
      const ofTenant = eq(documents.tenantId, job.data.tenantId)
      const total = await db.$count(documents, ofTenant)
      // job.progress is the last report of an earlier attempt.
      let { done, lastId } = Progress.optional().parse(job.progress) ?? { done: 0, lastId: '' }
      logger.info({ job: job.id, attempt: job.attempt, done }, 'export started')

      for (;;) {
        const page = await db
          .select()
          .from(documents)
          .where(and(ofTenant, gt(documents.id, lastId)))
          .orderBy(documents.id)
          .limit(PAGE_SIZE)
        if (page.length === 0) return { documents: done }
        // job.signal aborts when the job is cancelled, times out, or is released at shutdown.
        await callProvider('/uploads', { file: job.id, offset: done, page }, { signal: job.signal })
        done += page.length
        lastId = page.at(-1)!.id
        await job.report({ done, total, lastId })
      }
    },
    { concurrency: 4, onError: retryUnlessDeclined },
  )

export const exportRoutes = new Hono<Authenticated>()
  .post('/', async (c) => {
    const { id } = await exportQueue.add({ tenantId: c.get('tenant').id })
    return c.json({ id }, 202)
  })
  .get('/:id', async (c) => {
    const job = await findExport(c.get('tenant').id, c.req.param('id'))
    return streamSSE(c, async (stream) => {
      const { signal } = c.req.raw
      try {
        for await (const { state, progress, result } of job.watch({ signal }))
          await stream.writeSSE({ data: JSON.stringify({ state, progress, result }) })
      } catch (error) {
        // The watch also ends when the client disconnects, and when this process shuts down.
        const isClosed = error instanceof DureError && error.code === 'closed'
        if (!signal.aborted && !isClosed) throw error
      }
    })
  })
  .delete('/:id', async (c) => {
    const job = await findExport(c.get('tenant').id, c.req.param('id'))
    return c.json({ isCancelled: await job.cancel('cancelled by the customer') })
  })

async function findExport(tenantId: string, id: string) {
  const job = exportQueue.get(z.string().max(128).parse(id))
  if ((await job.state())?.key !== tenantId) throw new HTTPException(404, { message: 'no such export' })
  return job
}
