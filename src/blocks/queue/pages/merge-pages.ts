import { compareBytes } from '../../../foundation/bytes.ts'
import type { CallOptions, StoredRow } from '../../../ports/key-value/key-value-store.ts'
import { BUCKET_LENGTH, bucketOf, firstIdOf, idsEndOf } from '../../../ports/key-value/outcome-page.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import { readPages } from '../../core/rows/read-pages.ts'
import { type QueueRef, rowKey } from '../job-rows.ts'
import { getPages, isPage, nameOf, PAGES_PER_READ, type PagedRow, unpackPage } from './read-pages.ts'

interface Scan {
  /** The consecutive parts of a scan of the `end` rows. Their values may be truncated. */
  readonly parts: AsyncIterable<readonly StoredRow[]>
  /** The length of every part but the last. */
  readonly partLength: number
  /** The key at which the scan has started. */
  readonly from: Uint8Array
}

interface UnreadPage {
  readonly key: Uint8Array
  /** No outcome of the page sorts before this key. */
  readonly firstKey: Uint8Array
}

/** Replaces the pages in a scan by their outcomes, in the order of the ids. A page is read when the scan gets to its first id. */
export async function* mergePages(
  ref: QueueRef,
  { parts, partLength, from }: Scan,
  call: CallOptions,
): AsyncGenerator<(StoredRow | PagedRow)[]> {
  const { context, queue } = ref
  let ready: (StoredRow | PagedRow)[] = []
  const unread: UnreadPage[] = []
  /** The bucket in which the previous part has ended. All its pages are known. */
  let known: string | undefined
  for await (const rows of parts) {
    const { pages = [], own = [] } = Object.groupBy(rows, ({ key }) => (isPage(key) ? 'pages' : 'own'))
    const last = rows.length === partLength ? rows.at(-1)!.key : undefined
    const open = last && bucketAt(last)
    const keys = pages.map(({ key }) => key).filter((key) => ![known, open].includes(bucketAt(key)))
    // The pages of a bucket follow its own rows, so they may be in a later part.
    const ahead = open === undefined || open === known ? [] : await keysOfPages(ref, open, call)
    known = open
    for (const key of keys.concat(ahead)) {
      const name = nameOf(key)
      if (compareBytes(rowKey(queue, 'end', idsEndOf(name)), from) > 0)
        unread.push({ key, firstKey: rowKey(queue, 'end', firstIdOf(name)) })
    }
    unread.sort((left, right) => compareBytes(left.firstKey, right.firstKey))
    ready.push(...own)
    const isReached = (key: Uint8Array): boolean => last === undefined || compareBytes(key, last) <= 0
    for (;;) {
      const next = unread[0]?.firstKey
      const isDue = ({ key }: StoredRow): boolean => isReached(key) && (!next || compareBytes(key, next) < 0)
      yield ready.filter(isDue).sort(byKey)
      ready = ready.filter((row) => !isDue(row))
      if (next === undefined || !isReached(next)) break
      const some = unread.splice(0, PAGES_PER_READ).map(({ key }) => key)
      for (const page of await getPages(context.store, some, call))
        ready.push(...unpackPage(queue, page).filter(({ key }) => compareBytes(key, from) >= 0))
    }
  }
}

const bucketAt = (key: Uint8Array): string => nameOf(key).slice(0, BUCKET_LENGTH)

/** An id that has been reused as an idempotency key has two outcomes. The one that is listed comes first. */
const byKey = (left: StoredRow, right: StoredRow): number =>
  compareBytes(left.key, right.key) || Number('isPaged' in left) - Number('isPaged' in right)

async function keysOfPages(
  { context, queue }: QueueRef,
  bucket: string,
  call: CallOptions,
): Promise<Uint8Array[]> {
  const range = prefixRange(rowKey(queue, 'end', bucketOf(bucket)))
  const keys: Uint8Array[] = []
  for await (const rows of readPages(context.store, range, { ...call, limit: 1_000, valueBytesMax: 0 }))
    keys.push(...rows.map(({ key }) => Uint8Array.from(key)))
  return keys
}
