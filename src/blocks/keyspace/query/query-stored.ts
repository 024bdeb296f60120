import type { ListedEntry } from '../list-options.ts'
import { readBySchema } from '../read-by-schema.ts'
import type { StandardSchema } from '../standard-schema.ts'
import { unreadableError } from '../unreadable-entry.ts'
import { encodeJson } from '../value-codec.ts'
import { type AnyQuery, checkQuery, type List, type QueryPage, runQuery, selected } from './query.ts'

/** Runs a query on the stored JSON, which is what nodes can search, and applies the schema only to the page. */
export async function queryStored<Value>(
  { name, schema }: { readonly name: string; readonly schema: StandardSchema<Value> },
  list: List<Value>,
  options: AnyQuery<Value>,
): Promise<QueryPage<unknown>> {
  checkQuery(options)
  const { select, onUnreadable } = options
  const page = await runQuery(list, { ...options, select: undefined })
  const entries: ListedEntry<unknown>[] = []
  for (const { key, value, version } of page.entries) {
    try {
      const entry = { key, value: await readBySchema(schema, value), version }
      entries.push(select ? selected(entry, select) : entry)
    } catch (cause) {
      const error = unreadableError(name, key, cause)
      if (onUnreadable === undefined) throw error
      await onUnreadable({ key, bytes: encodeJson(value), version, error })
    }
  }
  return { ...page, entries }
}
