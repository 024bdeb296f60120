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
 * An unchanged item keeps its fields wherever it moves. So does a changed one that its first field identifies, as an id
 * does. Any other item may be a replacement, which must not inherit them, so that write is refused.
 */
function mergeItems({ stored, seen, next }: Versions<unknown[]>): unknown[] {
  const withFields = (at: number, item = seen[at]): unknown =>
    merge({ stored: stored[at], seen: seen[at], next: item })
  const positions = Map.groupBy(seen.keys(), (at) => JSON.stringify(seen[at]))
  const sources = next.map((item) => positions.get(JSON.stringify(item))?.shift())
  const left = new Set([...positions.values()].flat())
  const seenById = Map.groupBy(seen.keys(), (at) => firstField(seen[at]))
  const nextById = Map.groupBy(next, firstField)
  for (const [at, item] of next.entries()) {
    const id = firstField(item)
    const same = seenById.get(id) ?? []
    const isIdentified = id !== undefined && same.length === 1 && nextById.get(id)!.length === 1
    if (isIdentified && left.delete(same[0]!)) sources[at] = same[0]
  }
  const hasFields = (at: number): boolean => JSON.stringify(withFields(at)) !== JSON.stringify(seen[at])
  if (sources.includes(undefined) && [...left].some(hasFields))
    throw new DureError(
      'invalid',
      'cannot replace an item of an array, because it has stored fields that the schema lacks, which would be lost: add them to the schema as optional fields, or remove them with tx.delete before tx.put',
    )
  return next.map((item, at) => (sources[at] === undefined ? item : withFields(sources[at], item)))
}

const firstField = (item: unknown): string | undefined =>
  isRecord(item) ? JSON.stringify(Object.entries(item)[0]) : undefined
