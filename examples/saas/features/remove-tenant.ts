/** Removes a tenant with its workspace. Every part can be repeated, so the caller retries after an error. */
import { eq } from 'drizzle-orm'
import { db } from '../connections.ts'
import { callProvider } from '../providers.ts'
import { tenants } from '../schema.ts'
import { digests } from './digests.ts'
import { exportQueue } from './exports.ts'
import { reindex } from './search.ts'
import { webhooks } from './webhooks.ts'

export async function removeTenant(tenantId: string, signal: AbortSignal): Promise<void> {
  // This comes first, because it revokes the API key. It also frees the address, and cascades to the documents.
  await db.delete(tenants).where(eq(tenants.id, tenantId))
  await digests.schedules.delete(tenantId)

  // A job that still runs could fill the index or the bucket again.
  let unfinished = 0
  for (const queue of [webhooks, reindex, exportQueue]) {
    const { kept } = await queue.purge({ key: tenantId })
    for (const { id } of kept) await queue.get(id).cancel('the tenant was removed')
    unfinished += kept.length
  }
  if (unfinished > 0) throw new Error(`waiting for ${unfinished} cancelled jobs of the tenant to end`)

  await callProvider('/search/delete', { tenantId }, { signal })
  await callProvider('/buckets/delete', { tenantId }, { signal })
}
