import { INDEX_KEYSPACE } from '../../../ports/key-value/change-marks.ts'
import type { KeyRange } from '../../../ports/key-value/key-value-store.ts'
import { type Binary, toBinary } from '../../keyspace/indexes/index-value.ts'

/** What a transaction has read and written in one keyspace. */
export interface Footprint {
  /** Key ranges with exclusive ends. A single key is a range of its own. */
  readonly reads: (readonly [from: Binary, to: Binary])[]
  readonly writes: Binary[]
}

/** The keys that one run of a transaction used. */
export interface UsedRows {
  readonly reads: readonly { readonly key: Uint8Array }[]
  readonly ranges: readonly KeyRange[]
  readonly writes: readonly { readonly key: Uint8Array }[]
}

/** Index entries belong to their keyspace, and a limiter or event store counts as one. Other internal rows have none. */
function keyspaceOf(key: Binary): string | undefined {
  const [space, name] = key.split('\0', 2)
  if (space === INDEX_KEYSPACE) return name
  if (space === '+limiter' || space === '+stream') return `${space}\0${name}`
  return space!.startsWith('+') ? undefined : space
}

export function footprintsOf({ reads, ranges, writes }: UsedRows): ReadonlyMap<string, Footprint> {
  const footprints = new Map<string, Footprint>()
  const of = (key: Binary): Footprint | undefined => {
    const keyspace = keyspaceOf(key)
    if (keyspace === undefined) return undefined
    if (!footprints.has(keyspace)) footprints.set(keyspace, { reads: [], writes: [] })
    return footprints.get(keyspace)
  }
  for (const key of reads.map(({ key }) => toBinary(key))) of(key)?.reads.push([key, `${key}\0`])
  for (const { from, to } of ranges) of(toBinary(from))?.reads.push([toBinary(from), toBinary(to!)])
  for (const key of writes.map(({ key }) => toBinary(key))) of(key)?.writes.push(key)
  return footprints
}

/** Whether the commit of `writer` would make `reader` run again. */
export const invalidates = (writer: Footprint, reader: Footprint): boolean =>
  writer.writes.some((key) => reader.reads.some(([from, to]) => from <= key && key < to))
