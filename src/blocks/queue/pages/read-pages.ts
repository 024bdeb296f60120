import { text, utf8 } from '../../../foundation/bytes.ts'
import { getMany } from '../../../ports/key-value/get-many.ts'
import type {
  CallOptions,
  KeyRange,
  KeyValueStore,
  StoredRow,
} from '../../../ports/key-value/key-value-store.ts'
import {
  bucketOf,
  decodePage,
  firstIdOf,
  isPageable,
  isPageName,
  pageEndingAt,
} from '../../../ports/key-value/outcome-page.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import { rangeOfRow } from '../../core/rows/await-row.ts'
import { readPage } from '../../core/rows/read-pages.ts'
import { rowKey } from '../job-rows.ts'

export const PAGES_PER_READ = 8
/** PostgreSQL reads ranges up to this length in one statement with others. */
const KEYS_PER_READ = 256

/** An outcome from a page, as the `end` row that it stands for. */
export interface PagedRow extends StoredRow {
  readonly isPaged: true
}

/** The part of an `end` row's key after the kind. */
export const nameOf = (key: Uint8Array): string => text(key).split('\0').slice(3).join('\0')

export const isPage = (key: Uint8Array): boolean => isPageName(nameOf(key))

const endOfPages = (queue: string, id: string): Uint8Array | undefined =>
  prefixRange(rowKey(queue, 'end', pageEndingAt(id))).to

/** The range in which a job's outcome will be written. It also has those of the later jobs in its bucket. */
export function outcomeRange(queue: string, id: string): KeyRange {
  const key = rowKey(queue, 'end', id)
  return isPageable(id) ? { from: key, to: endOfPages(queue, id) } : rangeOfRow(key)
}

/** Returns the outcomes of a page, or only that of the job `only`. */
export const unpackPage = (queue: string, { value, version }: StoredRow, only?: string): PagedRow[] =>
  decodePage(value)
    .filter(({ id }) => only === undefined || id === only)
    .map(({ id, json }) => ({ key: rowKey(queue, 'end', id), value: utf8(json), version, isPaged: true }))

/** Reads the pages with these keys, apart from those that have expired or were purged meanwhile. */
export async function getPages(
  store: KeyValueStore,
  keys: readonly Uint8Array[],
  call: CallOptions | undefined,
): Promise<StoredRow[]> {
  const stored = await getMany(store, keys, call)
  return stored.flatMap(({ value, version }, at) => (value ? { key: keys[at]!, value, version } : []))
}

/** Searches the pages for the outcome of a job, beginning with the one that ends soonest after its id. */
export async function findInPages(
  store: KeyValueStore,
  queue: string,
  id: string,
  call?: CallOptions,
): Promise<PagedRow | undefined> {
  if (!isPageable(id)) return undefined
  const from = rowKey(queue, 'end', bucketOf(id))
  const findIn = (pages: readonly StoredRow[]): PagedRow | undefined =>
    pages.flatMap((page) => unpackPage(queue, page, id))[0]
  // The first page is nearly always the right one. Of the others, only those whose key covers the id are read.
  let rows = await readPage(store, { from, to: endOfPages(queue, id) }, { ...call, reverse: true, limit: 1 })
  let found = findIn(rows)
  for (let limit = 1; found === undefined && rows.length === limit; limit = KEYS_PER_READ) {
    const keysOnly = { ...call, reverse: true, limit: KEYS_PER_READ, valueBytesMax: 0 }
    rows = await readPage(store, { from, to: rows.at(-1)!.key }, keysOnly)
    const keys = rows.map(({ key }) => key).filter((key) => firstIdOf(nameOf(key)) <= id)
    for (let at = 0; found === undefined && at < keys.length; at += PAGES_PER_READ)
      found = findIn(await getPages(store, keys.slice(at, at + PAGES_PER_READ), call))
  }
  return found
}
