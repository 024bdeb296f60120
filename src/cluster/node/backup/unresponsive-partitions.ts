import type { GroupId } from '../../../foundation/ids.ts'
import type { PartitionMap } from '../../../protocols/partitions/partition-map.ts'
import type { MissingData } from '../../storage/snapshot/backup-format.ts'
import type { RequestGroup } from './decision-pause.ts'
import { forEachConcurrently } from './for-each-concurrently.ts'

/** The minimum timeout of a request to a partition, however little time the backup has left. */
const REQUEST_MS_MIN = 500
const NAMED_MAX = 10

/** Sends a strong read to each partition, and reports those that fail it. */
export function findUnresponsivePartitions(
  ask: RequestGroup,
  partitions: readonly GroupId[],
  leftMs: number,
  done: (silent: readonly GroupId[]) => void,
): void {
  const silent: GroupId[] = []
  const probeOne = (id: GroupId, next: () => void): void =>
    ask(id, { kind: 'cursor' }, Math.max(REQUEST_MS_MIN, leftMs / 2), ({ status }) => {
      if (status !== 'cursor') silent.push(id)
      next()
    })
  forEachConcurrently(partitions, probeOne, () => done(silent))
}

/** Lists, by keyspace, the data that a backup lacks without these partitions. */
export function missingPartitions(
  silent: readonly GroupId[],
  maps: ReadonlyMap<string, PartitionMap>,
): MissingData[] {
  return [...maps].flatMap(([keyspace, { partitions }]) => {
    const ids = partitions
      .map(({ id }) => id)
      .filter((id) => silent.includes(id))
      .sort((a, b) => a - b)
    if (ids.length === 0) return []
    const more = ids.length > NAMED_MAX ? ` and ${ids.length - NAMED_MAX} more` : ''
    const named = `partition${ids.length > 1 ? 's' : ''} ${ids.slice(0, NAMED_MAX).join(', ')}${more}`
    return [{ keyspace, reason: `${named} did not respond: a majority of each partition's nodes must be up` }]
  })
}
