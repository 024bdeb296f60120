/** Keeps the search index up to date. documents.ts adds these jobs with `debounce`. */
import { and, eq } from 'drizzle-orm'
import { db, dure } from '../connections.ts'
import { callProvider, retryUnlessDeclined } from '../providers.ts'
import { documents } from '../schema.ts'

export const reindex = dure.queue<{ tenantId: string; id: string }>('reindex', {
  key: (data) => data.tenantId,
})

// An edit during a run causes one more run after it, so the index never keeps an old version.
export const workOnSearch = () =>
  reindex.work(
    async ({ data: { tenantId, id }, signal }) => {
      const [document] = await db
        .select()
        .from(documents)
        .where(and(eq(documents.tenantId, tenantId), eq(documents.id, id)))
      if (document !== undefined) await callProvider('/search', document, { signal })
    },
    { concurrency: 10, onError: retryUnlessDeclined },
  )
