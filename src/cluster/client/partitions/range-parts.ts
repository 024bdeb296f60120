import { compareBytes, text, utf8 } from '../../../foundation/bytes.ts'
import { DureError } from '../../../foundation/errors.ts'
import type { GroupId } from '../../../foundation/ids.ts'
import type { KeyRange, StoredRow } from '../../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import {
  type Partition,
  type PartitionMap,
  partitionsIn,
} from '../../../protocols/partitions/partition-map.ts'
import { FIRST_GROUP } from '../group-suffix.ts'

/** A subrange, and the groups that hold its rows. */
export interface RangePart extends KeyRange {
  readonly groups: readonly GroupId[]
}

/**
 * Divides a key range at the boundaries of partitioned keyspaces. Returns the subranges in key order, each with the
 * Raft groups that hold it.
 */
export function rangeParts(range: KeyRange, maps: ReadonlyMap<string, PartitionMap>): RangePart[] {
  const parts: RangePart[] = []
  let { from } = range
  const { to } = range
  const inOrder = [...maps].sort(([left], [right]) => compareBytes(utf8(left), utf8(right)))
  for (const [keyspace, map] of inOrder) {
    const all = prefixRange(utf8(`${keyspace}\0`))
    const first = later(all.from, from)
    const goesOn = to === undefined || compareBytes(to, all.to!) >= 0
    const end = goesOn ? all.to! : to
    if (compareBytes(first, end) >= 0) continue
    if (compareBytes(from, first) < 0) parts.push({ from, to: first, groups: [FIRST_GROUP] })
    const within = (bound: Uint8Array): Uint8Array => bound.subarray(all.from.length)
    const last = goesOn ? undefined : within(end)
    const groups = partitionsIn(map, within(first), last).map(({ id }) => id)
    parts.push({ from: first, to: end, groups })
    from = end
  }
  if (to === undefined || compareBytes(from, to) < 0 || parts.length === 0) {
    parts.push({ from, to, groups: [FIRST_GROUP] })
  }
  return parts
}

export type BoundedRange = KeyRange & { readonly to: Uint8Array }

/**
 * The first byte (`+`) of the internal keys of queues, locks and other building blocks, which are never partitioned.
 */
const BLOCKS = 0x2b

/**
 * The keyspace that contains the whole range. Undefined if the range spans keyspaces or the keyspace cannot
 * be split.
 */
export function splittableKeyspace({ from, to }: KeyRange): string | undefined {
  const end = from.indexOf(0)
  if (end <= 0 || from[0] === BLOCKS || to === undefined) return undefined
  const all = prefixRange(from.subarray(0, end + 1))
  return compareBytes(to, all.to!) <= 0 ? text(from.subarray(0, end)) : undefined
}

/** The partitions that may hold keys of a range within one keyspace. */
export function partitionsOfRange(map: PartitionMap, { from, to }: BoundedRange): readonly Partition[] {
  const length = from.indexOf(0) + 1
  const isToTheEnd = compareBytes(to, prefixRange(from.subarray(0, length)).to!) === 0
  return partitionsIn(map, from.subarray(length), isToTheEnd ? undefined : to.subarray(length))
}

const later = (left: Uint8Array, right: Uint8Array): Uint8Array =>
  compareBytes(left, right) > 0 ? left : right

/** Merges sorted sources into one sorted stream. All sources are started concurrently. */
export async function* mergeRows(
  sources: readonly AsyncIterable<StoredRow>[],
  isReverse: boolean,
): AsyncGenerator<StoredRow, void, undefined> {
  const iterators = sources.map((source) => source[Symbol.asyncIterator]())
  try {
    const heads = await Promise.all(iterators.map((iterator) => iterator.next()))
    for (;;) {
      let first = -1
      for (const [i, head] of heads.entries()) {
        if (head.done === true) continue
        const best = first === -1 ? undefined : heads[first]!.value
        const order = best === undefined ? -1 : compareBytes(head.value.key, best.key)
        if (isReverse ? order > 0 || best === undefined : order < 0) first = i
      }
      if (first === -1) return
      yield heads[first]!.value
      heads[first] = await iterators[first]!.next()
    }
  } finally {
    await Promise.all(iterators.map((iterator) => iterator.return?.()))
  }
}

/** Yields a partition's rows until it stops responding. Other errors, such as `forbidden`, are thrown. */
export async function* whileResponding(
  rows: AsyncIterable<StoredRow>,
  onMissing: () => void,
): AsyncIterable<StoredRow> {
  try {
    yield* rows
  } catch (error) {
    if (!(error instanceof DureError && error.retryable)) throw error
    onMissing()
  }
}
