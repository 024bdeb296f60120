import type { AnyKeyspaceSettings } from '../../blocks/keyspace/create-keyspace.ts'
import { counted } from '../../foundation/text/counted.ts'
import { quorumsOverlap } from '../../ports/cluster/keyspace-settings.ts'
import { effectiveSettings, type WeakenedKeyspace } from '../../ports/cluster/node-removal.ts'
import type { PrimarySettings } from '../../ports/cluster/primary-settings.ts'

/** Describes the settings in terms of the options of `dure keyspace create`. */
export function describeSettings(settings: AnyKeyspaceSettings): string {
  if (settings.copy === 'quorum') {
    const { copies, write, read, conflicts, type } = settings
    return `copies ${copies}, write ${write}, read ${read}, ${type === undefined ? `conflicts ${conflicts}` : `type ${type}`}`
  }
  if (settings.copy === 'primary') return `copies ${settings.copies}, acknowledge ${settings.acknowledge}`
  const { split, partitions, at = [], lists = {}, until } = settings
  const parts = partitions ?? Math.max(at.length, Object.keys(lists).length) + 1
  const by = until === undefined ? '' : ` by the prefix before ${JSON.stringify(until)}`
  return `split ${split}${by}, made with ${counted(parts, 'partition')}`
}

/**
 * Describes in one line what the keyspace currently guarantees. `weakened` is set if it has fewer replicas than its
 * settings request.
 */
export function describeGuarantee(settings: AnyKeyspaceSettings, weakened?: WeakenedKeyspace): string {
  if (weakened !== undefined && settings.copy !== 'consensus') {
    const { replicas } = weakened
    if (replicas === 1) return 'only 1 replica: its data is lost with that node'
    return `only ${replicas} replicas: ${describeGuarantee(effectiveSettings(settings, replicas))}`
  }
  if (settings.copy === 'primary') return primaryGuarantee(settings)
  if (settings.copy === 'consensus') return 'reads are never stale; transactions are atomic across partitions'
  const { copies, write, read, conflicts } = settings
  if (conflicts === 'siblings')
    return 'available on every side of a network partition; concurrent writes are kept as siblings'
  if (conflicts !== 'newest')
    return 'available on every side of a network partition; concurrent writes are merged'
  if (!quorumsOverlap(settings))
    return 'any running node accepts reads and writes; a read may miss the latest write'
  const needed = Math.max(write, read)
  return `reads see all acknowledged writes; ${needed} of the ${copies} replicas of a key must be up`
}

/** The JSON fields of a keyspace that has fewer replicas than it asked for. */
export const weakenedFields = (weakened: WeakenedKeyspace | undefined) =>
  weakened && { replicas: weakened.replicas, warning: weakened.warning }

function primaryGuarantee({ copies, acknowledge }: PrimarySettings): string {
  if (copies === 1) return 'stored on one node, and available while that node is up'
  if (acknowledge === 1 && copies === 2)
    return 'writes wait for one node; no failover, which needs three replicas'
  if (acknowledge === 1) return 'writes wait for one node; the latest ones can be lost if it fails'
  if (acknowledge === 'all') return 'reads are never stale; available while two replicas are in sync'
  const spare = Math.min(acknowledge - 1, copies - acknowledge)
  return `reads are never stale; ${spare === 0 ? 'all' : copies - spare} of the ${copies} replicas must be up`
}
