import { storeFormatIn } from '../../cluster/client/store-format-in.ts'
import { PROTOCOL_VERSION_MIN } from '../../cluster/wire/protocol-version.ts'
import { DureError } from '../../foundation/errors.ts'
import { formatError } from '../../ports/key-value/store-format.ts'
import type { RouteDependencies } from './dependencies.ts'

/** Throws `unavailable`, which is answered with 503, while the rows of the blocks do not have this release's format. */
export async function requireMigrated({
  node,
  store,
  overview = store,
}: Pick<RouteDependencies, 'node' | 'store' | 'overview'>): Promise<void> {
  if (node.isMigrated?.() !== false) return
  // A new node does not know its cluster's format yet. A read waits until it does.
  if (node.status().protocol_version < PROTOCOL_VERSION_MIN) await overview.get(Uint8Array.of(0))
  if (node.isMigrated()) return
  const { message } = formatError('the cluster', storeFormatIn(node.status()))
  throw new DureError('unavailable', message, { retryable: true, retryAfterMs: 5_000 })
}
