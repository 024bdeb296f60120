/** Removes a tenant with its workspace. Every part can be repeated, so the caller retries after an error. */
import { eq } from 'drizzle-orm'
import { db, dure } from '../connections.ts'
import { callProvider } from '../providers.ts'
import { tenants } from '../schema.ts'

export async function removeTenant(tenantId: string, signal: AbortSignal): Promise<void> {
  // This comes first, because it revokes the API key. It also frees the address, and cascades to the documents.
  await db.delete(tenants).where(eq(tenants.id, tenantId))

  // This ends the tenant's jobs and its schedule. A job that still ran could fill the index or the bucket again.
  await dure.erase({ key: tenantId, signal })

  await callProvider('/search/delete', { tenantId }, { signal })
  await callProvider('/buckets/delete', { tenantId }, { signal })
}
