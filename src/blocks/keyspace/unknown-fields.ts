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
  if (unclear && !(await usesAllFields(schema, before, seenJson))) throw refusal(unclear)
  const mergedJson = JSON.stringify(merged)
  if (mergedJson === nextJson) return next
  // A field that the schema renames must not override the new value.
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

/** Whether the fields that are missing from `seenJson` went into others, as in a schema that renames them. */
async function usesAllFields(
  schema: StandardSchema<unknown>,
  stored: unknown,
  seenJson: string,
): Promise<boolean> {
  const through = (value: unknown) => jsonThrough(schema, JSON.stringify(value))
  // The second reading rules out that a generated default has made the difference.
  return (
    (await through(onlySeen(stored, JSON.parse(seenJson)))) !== seenJson &&
    (await through(stored)) === seenJson
  )
}

/**
 * What proves that two objects are the same one: first in the same place, and then after a move. The key identifies the
 * value itself.
 */
const identities: readonly ((part: Part) => string | undefined)[] = [
  (part) => part.place && part.place + (idOf(part) ?? canonical(part.fields)),
  (part) => {
    if (idOf(part) !== undefined) return canonical([part.fields.id, Object.keys(part.fields).sort()])
    return part.place.endsWith('[]') ? canonical(part.fields) : undefined
  },
]

const idOf = ({ fields }: Part): string | undefined => (fields.id == null ? undefined : canonical(fields.id))

/** Pairs the objects of one identity in their order, unless the pairing would decide who gets which unknown fields. */
function pairsOf(read: readonly Part[], written: readonly Part[]): [Part, Part][] {
  const isAmbiguous = read.length > 1 && new Set(read.map(({ stored }) => canonical(stored))).size > 1
  const fieldsOf = (parts: readonly Part[]): string => canonical(parts.map(({ fields }) => fields))
  if (isAmbiguous && fieldsOf(read) !== fieldsOf(written)) return []
  return read.slice(0, written.length).map((part, at) => [part, written[at]!])
}

/**
 * Adds the unknown fields of each object that was read to the same object among those `written`, from the outside in.
 * Returns an object with such fields of which it is unclear whether the writer has edited or replaced it.
 */
function restore(read: Part[], written: Part[]): Part | undefined {
  const gone: Part[] = []
  const added: Part[] = []
  while (read.length > 0 || written.length > 0) {
    for (const identity of identities) {
      const targets = Map.groupBy(written, identity)
      targets.delete(undefined)
      const pairs = [...Map.groupBy(read, identity)].flatMap(([key, all]) =>
        pairsOf(all, targets.get(key) ?? []),
      )
      const unclear = pairs.map(([source, target]) => restoreInto(target, source)).find(Boolean)
      if (unclear) return unclear
      const paired = new Set(pairs.flat())
      read = read.filter((part) => !paired.has(part))
      written = written.filter((part) => !paired.has(part))
    }
    for (const part of read) if (unknownNames(part).length > 0) gone.push(part)
    for (const part of written) added.push(part)
    read = read.flatMap(innerParts)
    written = written.flatMap(innerParts)
  }
  const mayBeIn = resemblance(added)
  const mayBeInUnidentified = resemblance(added.filter((part) => idOf(part) === undefined))
  const ids = new Set(added.map(idOf))
  return gone.find((part) =>
    (idOf(part) === undefined || ids.has(idOf(part)) ? mayBeIn : mayBeInUnidentified)(part),
  )
}

/** Tells whether one of the `added` objects stands in the place of an object, or shares a field with it. */
function resemblance(added: readonly Part[]): (part: Part) => boolean {
  const places = new Set(added.map((part) => part.place))
  const names = new Set(added.flatMap((part) => Object.keys(part.fields)))
  return ({ place, fields }) => places.has(place) || Object.keys(fields).some((name) => names.has(name))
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
  if (!Array.isArray(value) || !Array.isArray(stored)) return []
  const isAligned = value.length === stored.length && !isReordered(value, stored)
  if (isAligned) return value.flatMap((item, at) => partsOf(item, stored[at], `${place}[]`))
  // The schema has sorted or filtered the items, so their stored fields cannot be told apart.
  const fields = Object.fromEntries(value.filter(isRecord).flatMap(Object.entries))
  const all = {
    place: `${place}[]`,
    fields,
    stored: Object.fromEntries(stored.filter(isRecord).flatMap(Object.entries)),
  }
  if (value.length > 0 && unknownNames(all).length > 0) throw refusal(all)
  return []
}

/** Whether an item differs from the stored one in its position, and equals another one. */
function isReordered(items: readonly unknown[], stored: readonly unknown[]): boolean {
  if (items === stored) return false
  const shown = stored.map((item, at) => canonical(onlySeen(item, items[at])))
  const all = new Set(shown)
  return items.some((item, at) => {
    const json = canonical(onlySeen(item, stored[at]))
    return json !== shown[at] && all.has(json)
  })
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
    `cannot change value${part.place}: it has the stored fields ${unknownNames(part).join(', ')}, which the schema lacks, and no unique id that shows to which object they now belong. Let its schema keep them, as z.looseObject does, or remove them with tx.delete before tx.put`,
  )
