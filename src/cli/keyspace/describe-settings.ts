import type { AnyKeyspaceSettings } from '../../blocks/keyspace/create-keyspace.ts'
import { quorumsOverlap } from '../../ports/key-value/keyspace-settings.ts'
import { effectiveSettings, type WeakenedKeyspace } from '../../ports/key-value/node-removal.ts'
import type { PrimarySettings } from '../../ports/key-value/primary-settings.ts'

/** In the words of the options that it was created with. */
export function describeSettings(settings: AnyKeyspaceSettings): string {
  if (settings.copy === 'quorum') {
    const { copies, write, read, conflicts, type } = settings
    return `copies ${copies}, write ${write}, read ${read}, ${type === undefined ? `conflicts ${conflicts}` : `type ${type}`}`
  }
  if (settings.copy === 'primary') return `copies ${settings.copies}, acknowledge ${settings.acknowledge}`
  const { split, partitions, at = [], lists = {}, until } = settings
  const parts = partitions ?? Math.max(at.length, Object.keys(lists).length) + 1
  return `split ${split}, made with ${parts === 1 ? '1 partition' : `${parts} partitions`}${until === undefined ? '' : `, by until ${until}`}`
}

/** The guarantee that holds now, in one line. */
export function describeGuarantee(settings: AnyKeyspaceSettings, weakened?: WeakenedKeyspace): string {
  if (weakened !== undefined && settings.copy !== 'consensus') {
    const { replicas } = weakened
    if (replicas === 1) return 'only 1 replica: its data is lost with that node'
    return `only ${replicas} replicas: ${describeGuarantee(effectiveSettings(settings, replicas))}`
  }
  if (settings.copy === 'primary') return primaryGuarantee(settings)
  if (settings.copy === 'consensus')
    return 'reads are never old; a transaction changes keys of any partitions, or none'
  const { copies, write, read, conflicts } = settings
  if (conflicts === 'siblings')
    return 'every side of a cut goes on; writes that did not know of each other stay as siblings'
  if (conflicts !== 'newest') return 'every side of a cut goes on; no write is lost to another one'
  if (!quorumsOverlap(settings))
    return 'any node that is up takes reads and writes; a read may miss the newest write'
  const needed = Math.max(write, read)
  return `a read finds what was acknowledged before; ${needed} of the ${copies} copies of a key must be up`
}

function primaryGuarantee({ copies, acknowledge }: PrimarySettings): string {
  if (copies === 1) return 'one node keeps it: it goes on while that node is up'
  if (acknowledge === 1) return 'writes wait for one node; the last of them can be lost with it'
  if (acknowledge === 'all') return 'no read is old; it goes on while two copies keep up'
  const spare = Math.min(acknowledge - 1, copies - acknowledge)
  return `no read is old; ${spare === 0 ? 'all' : copies - spare} of the ${copies} copies must be up`
}
