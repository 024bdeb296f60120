import { documentText, utf8 } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import { toJson } from '../../foundation/json/to-json.ts'
import { isRecord } from './encode-by-schema.ts'
import { readBySchema } from './read-by-schema.ts'
import type { StandardSchema } from './standard-schema.ts'

type Fields = Record<string, unknown>

/** An object inside a value, as JSON. */
interface Part {
  /** Its path without array indexes, such as `.lines[].price`. */
  readonly place: string
  /** The fields that the schema has shown to the writer, or that the writer has written. */
  readonly fields: Fields
  /** What is stored in its place. An object that the writer has written is its own. */
  readonly stored: Fields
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
  const [before, seen, merged] = [JSON.parse(storedJson), JSON.parse(seenJson), JSON.parse(nextJson)]
  const unclear = restore(partsOf(seen, before, ''), partsOf(merged, merged, ''))
  // A schema that renames a field has not ignored the old one, so no field is lost with it.
  if (unclear && (await jsonThrough(schema, JSON.stringify(onlySeen(before, seen)))) === seenJson)
    throw refusal(unclear)
  const mergedJson = JSON.stringify(merged)
  if (mergedJson === nextJson) return next
  // Nor may that old field override the new value.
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

/** What proves that two objects are the same one, strongest first. The key identifies the value itself. */
const identities: readonly ((part: Part) => string | undefined)[] = [
  ({ place, fields }) => (place === '' ? '' : place + canonical(fields)),
  ({ place, fields }) => (fields.id == null ? undefined : place + canonical(fields.id)),
  ({ place, fields }) => (place.endsWith('[]') ? canonical(fields) : undefined),
]

/**
 * Adds the unknown fields of each object that was read to the same object among those `written`, from the outside in.
 * Returns an object with such fields of which it is unclear whether the writer has edited or replaced it.
 */
function restore(read: Part[], written: Part[]): Part | undefined {
  const gone: Part[] = []
  const added: Part[] = []
  while (read.length > 0 || written.length > 0) {
    for (const identity of identities) {
      const candidates = Map.groupBy(read.toReversed(), identity)
      candidates.delete(undefined)
      const same = new Map(written.map((part) => [part, candidates.get(identity(part))?.pop()]))
      const unclear = [...same].map(([part, source]) => source && restoreInto(part, source)).find(Boolean)
      if (unclear) return unclear
      const found = new Set(same.values())
      read = read.filter((part) => !found.has(part))
      written = written.filter((part) => same.get(part) === undefined)
    }
    for (const part of read) if (unknownNames(part).length > 0) gone.push(part)
    for (const part of written) added.push(part)
    read = read.flatMap(innerParts)
    written = written.flatMap(innerParts)
  }
  // An object was simply removed if nothing new stands in its place, or resembles it elsewhere.
  const places = new Set(added.map((part) => part.place))
  const names = new Set(added.flatMap((part) => Object.keys(part.fields)))
  return gone.find(
    (part) => places.has(part.place) || Object.keys(part.fields).some((name) => names.has(name)),
  )
}

function restoreInto(target: Part, source: Part): Part | undefined {
  const unclear = restore(innerParts({ ...source, place: target.place }), innerParts(target))
  for (const name of unknownNames(source).filter((name) => !Object.hasOwn(target.fields, name)))
    Object.defineProperty(target.fields, name, { value: source.stored[name], enumerable: true })
  return unclear
}

/** The outermost objects of a value. */
function partsOf(value: unknown, stored: unknown, place: string): Part[] {
  if (isRecord(value) && isRecord(stored)) return [{ place, fields: value, stored }]
  if (!Array.isArray(value) || !Array.isArray(stored) || value.length !== stored.length) return []
  return value.flatMap((item, at) => partsOf(item, stored[at], `${place}[]`))
}

const innerParts = ({ place, fields, stored }: Part): Part[] =>
  Object.entries(fields).flatMap(([name, field]) => partsOf(field, stored[name], `${place}.${name}`))

const unknownNames = ({ fields, stored }: Part): string[] =>
  Object.keys(stored).filter((name) => !Object.hasOwn(fields, name))

const canonical = (value: unknown): string =>
  JSON.stringify(value, (_, field) =>
    isRecord(field) ? Object.fromEntries(Object.entries(field).sort(([a], [b]) => (a < b ? -1 : 1))) : field,
  )

function onlySeen(stored: unknown, seen: unknown): unknown {
  if (Array.isArray(stored) && Array.isArray(seen)) return stored.map((item, at) => onlySeen(item, seen[at]))
  if (!isRecord(stored) || !isRecord(seen)) return stored
  const names = Object.keys(stored).filter((name) => Object.hasOwn(seen, name))
  return Object.fromEntries(names.map((name) => [name, onlySeen(stored[name], seen[name])]))
}

const refusal = (part: Part): DureError =>
  new DureError(
    'invalid',
    `cannot change value${part.place}: it has the stored fields ${unknownNames(part).join(', ')}, which the schema lacks, and no id that shows whether they belong to the new object. Let its schema keep them, as z.looseObject does, or remove them with tx.delete before tx.put`,
  )
