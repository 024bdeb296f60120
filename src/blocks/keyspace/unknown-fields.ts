import { documentText, utf8 } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import { toJson } from '../../foundation/json/to-json.ts'
import { isRecord } from './encode-by-schema.ts'
import { readBySchema } from './read-by-schema.ts'
import type { StandardSchema } from './standard-schema.ts'

/** One part of a value, as JSON: what is stored, what the schema has shown of that, and what replaces it. */
interface Versions<Part = unknown> {
  readonly stored: Part
  readonly seen: Part
  readonly next: Part
}

/**
 * Returns the value `next`, with the fields of `stored` that the schema leaves out. A writer that has read `stored` never
 * saw them, so it did not mean to remove them: they may belong to a newer release.
 */
export async function withUnknownFields(
  schema: StandardSchema<unknown>,
  stored: Uint8Array,
  next: Uint8Array,
): Promise<Uint8Array> {
  const storedJson = documentText(stored)
  const seenJson = await jsonThrough(schema, storedJson)
  if (seenJson === undefined || seenJson === storedJson) return next
  const nextJson = documentText(next)
  const versions = { stored: JSON.parse(storedJson), seen: JSON.parse(seenJson), next: JSON.parse(nextJson) }
  const mergedJson = JSON.stringify(merge(versions))
  if (mergedJson === nextJson) return next
  // A schema that renames a field has not ignored the old one, which would now override the new value.
  const isSame = (await jsonThrough(schema, mergedJson)) === (await jsonThrough(schema, nextJson))
  return isSame ? utf8(mergedJson) : next
}

/** Undefined if the schema rejects the value. The writer has then seen nothing of it, and replaces it whole. */
async function jsonThrough(schema: StandardSchema<unknown>, json: string): Promise<string | undefined> {
  try {
    return toJson(await readBySchema(schema, JSON.parse(json)))
  } catch {
    return undefined
  }
}

function merge({ stored, seen, next }: Versions): unknown {
  if (Array.isArray(stored) && Array.isArray(seen) && Array.isArray(next))
    return stored.length === seen.length ? mergeItems({ stored, seen, next }) : next
  if (!isRecord(stored) || !isRecord(seen) || !isRecord(next)) return next
  const written = Object.entries(next).map(([name, field]) => [
    name,
    merge({ stored: stored[name], seen: seen[name], next: field }),
  ])
  const isUnknown = ([name]: [string, unknown]) => !Object.hasOwn(seen, name) && !Object.hasOwn(next, name)
  return Object.fromEntries([...written, ...Object.entries(stored).filter(isUnknown)])
}

/**
 * An unchanged item keeps its fields wherever it moves. A changed one cannot be told from its replacement, which must not
 * inherit them, so that write is refused.
 */
function mergeItems({ stored, seen, next }: Versions<unknown[]>): unknown[] {
  const positions = Map.groupBy(seen.keys(), (at) => JSON.stringify(seen[at]))
  const withFields = (at: number): unknown => merge({ stored: stored[at], seen: seen[at], next: seen[at] })
  let hasNewItem = false
  const items = next.map((item) => {
    const at = positions.get(JSON.stringify(item))?.shift()
    hasNewItem ||= at === undefined
    return at === undefined ? item : withFields(at)
  })
  const hasFields = ([json, left]: [string, number[]]) =>
    left.some((at) => JSON.stringify(withFields(at)) !== json)
  if (!hasNewItem || !positions.entries().some(hasFields)) return items
  throw new DureError(
    'invalid',
    'cannot change an item of an array, because it has stored fields that the schema lacks, which would be lost: use the schema that has them, or remove them with a put without ifVersion',
  )
}
