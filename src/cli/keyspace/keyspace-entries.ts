import type { AnyKeyspaceSettings } from '../../blocks/keyspace/create-keyspace.ts'
import { keyspaceEnd, keyspacePrefix } from '../../blocks/keyspace/key-codec.ts'
import { compareBytes, concatBytes, equalBytes, text, utf8 } from '../../foundation/bytes.ts'
import type {
  CallOptions,
  KeyValueStore,
  StoredRow,
  ValueChange,
} from '../../ports/key-value/key-value-store.ts'
import { limits } from '../../ports/key-value/limits.ts'
import { scanRange } from '../../ports/key-value/scan-range.ts'

const PAGE_KEYS = 100
/**
 * The total size limit for one key's siblings (concurrent values). It is below the normal value limit because all
 * siblings share one stored value, with the overhead of base64 and version vectors.
 */
const SIBLING_BYTES_MAX = limits.valueBytesMax * 0.7

/** The kind of value that each key of a keyspace holds. */
export type Shape = 'value' | 'siblings' | 'counter' | 'set'

export const shapeOf = (settings: AnyKeyspaceSettings | undefined): Shape =>
  settings?.copy !== 'quorum'
    ? 'value'
    : (settings.type ?? (settings.conflicts === 'siblings' ? 'siblings' : 'value'))

export interface Side {
  readonly store: KeyValueStore
  readonly name: string
  readonly shape: Shape
  readonly call: CallOptions
  /**
   * The expiry time of each key that has a TTL. See `Expiries`. Undefined if each entry carries its own instead, so that
   * memory does not grow with the keyspace.
   */
  readonly deadlinesMs: ReadonlyMap<string, number> | undefined
  /** The keys that count as absent, by `characters(key)`. */
  readonly skippedKeys?: ReadonlySet<string>
}

/**
 * One key of a keyspace, without the keyspace prefix, and its content as a sorted list of `parts`: a single value, the
 * siblings (concurrent values), or the elements of a set as JSON.
 */
export interface Entry {
  readonly key: Uint8Array
  readonly parts: readonly Uint8Array[]
  /** When the key expires, if its `Side` has no `deadlinesMs`. */
  readonly deadlineMs?: number
}

function entryOf({ key, value, siblings, ttlMs }: StoredRow, prefix: Uint8Array): Entry {
  const expiry = ttlMs !== undefined && { deadlineMs: performance.now() + ttlMs }
  return { key: key.subarray(prefix.length), parts: siblings?.toSorted(compareBytes) ?? [value], ...expiry }
}

const isSkipped = ({ skippedKeys }: Side, key: Uint8Array): boolean =>
  skippedKeys !== undefined && skippedKeys.size > 0 && skippedKeys.has(characters(key))

/** Reads one key of a keyspace, without its siblings. */
export async function findEntry(side: Side, key: Uint8Array): Promise<Entry | undefined> {
  const { store, name, call, deadlinesMs } = side
  const prefix = keyspacePrefix(name)
  const from = concatBytes([prefix, key])
  if (from.length > limits.keyBytesMax || isSkipped(side, key)) return undefined
  if (deadlinesMs !== undefined) {
    const stored = await store.get(from, call)
    return stored.exists ? { key, parts: [stored.value] } : undefined
  }
  // Only a range reports a TTL.
  const only = { from, to: concatBytes([from, Uint8Array.of(0)]) }
  for await (const row of store.range(only, { ...call, withExpiry: true })) return entryOf(row, prefix)
  return undefined
}

/**
 * The keys of a keyspace with their values or siblings, in key order unless the store has `scanUnordered`. Each page is a new
 * read, so that no snapshot expires.
 */
export async function* entriesOf(side: Side): AsyncGenerator<Entry, undefined> {
  const { store, name, call, deadlinesMs } = side
  const [prefix, to] = [keyspacePrefix(name), keyspaceEnd(name)]
  if (store.guarantees.commit === 'key') {
    // Such an engine reads no snapshot, and on Cassandra each new read queries every bucket.
    const options = { ...call, withExpiry: deadlinesMs === undefined }
    for await (const row of scanRange(store, { from: prefix, to }, options)) yield entryOf(row, prefix)
    return
  }
  for (let from = prefix; ;) {
    const rows = await Array.fromAsync(store.range({ from, to }, { ...call, limit: PAGE_KEYS }))
    yield* rows.map((row) => entryOf(row, prefix)).filter(({ key }) => !isSkipped(side, key))
    if (rows.length < PAGE_KEYS) return
    from = concatBytes([rows.at(-1)!.key, Uint8Array.of(0)])
  }
}

/** The entry as the target stores it, or the reason why the target cannot hold it. */
export function convert(entry: Entry, { name, shape }: Side): Entry | string {
  const { key, parts } = entry
  if (keyspacePrefix(name).length + key.length > limits.keyBytesMax)
    return 'is too long for the new keyspace name'
  if (shape === 'siblings') {
    const sizeBytes = parts.reduce((sum, { length }) => sum + length, 0)
    return sizeBytes > SIBLING_BYTES_MAX ? 'has a value that is too large for siblings' : { key, parts }
  }
  if (parts.length > 1) return `has ${parts.length} siblings, which a put with replaces resolves`
  if (shape === 'value') return entry
  const value = parseJson(parts[0]!)
  if (shape === 'counter')
    return Number.isSafeInteger(value) ? { key, parts: [utf8(`${value}`)] } : 'is not a whole number'
  const isSet =
    Array.isArray(value) &&
    new Set(value).size === value.length &&
    value.every((element) => ['string', 'number', 'boolean'].includes(typeof element))
  if (!isSet) return 'is not an array of distinct strings, numbers and booleans'
  if (value.some((element) => Number.isInteger(element) && !Number.isSafeInteger(element)))
    return 'has a number that a set would round'
  return { key, parts: value.map((element) => utf8(JSON.stringify(element))).sort(compareBytes) }
}

function parseJson(bytes: Uint8Array): unknown {
  try {
    return JSON.parse(text(bytes))
  } catch {
    // The value is not JSON. The caller reports that the target keyspace cannot hold it.
    return undefined
  }
}

/** Returns the values or set elements of `entry` that `other` lacks. */
export function missingParts(entry: Entry, other: Entry | undefined): readonly Uint8Array[] {
  if (other === undefined) return entry.parts
  if (
    entry.parts.length === other.parts.length &&
    entry.parts.every((part, i) => equalBytes(part, other.parts[i]!))
  )
    return []
  const held = new Set(other.parts.map(characters))
  return entry.parts.filter((part) => !held.has(characters(part)))
}

/** Converts bytes to a string for use as a map key. Different bytes always give different strings. */
export const characters = (bytes: Uint8Array): string => Buffer.from(bytes).toString('latin1')

/** The key's remaining TTL, clamped to the allowed range. Undefined if the key does not expire. */
export function ttlMsOf({ deadlinesMs }: Side, entry: Entry): number | undefined {
  const deadlineMs = deadlinesMs?.size ? deadlinesMs.get(characters(entry.key)) : entry.deadlineMs
  if (deadlineMs === undefined) return undefined
  return Math.min(limits.ttlMsMax, Math.max(limits.ttlMsMin, Math.ceil(deadlineMs - performance.now())))
}

/** Writes a converted entry to the target. */
export async function writeEntry(
  { store, name, shape, call }: Side,
  entry: Entry,
  ttlMs?: number,
): Promise<void> {
  const key = concatBytes([keyspacePrefix(name), entry.key])
  if (shape === 'counter' || shape === 'set') {
    const changes = entry.parts.map((part): ValueChange => ['add', JSON.parse(text(part))])
    // A set's key does not exist until its first update, so create an empty set by adding an element and removing it.
    await store.update!(
      key,
      changes.length > 0
        ? changes
        : [
            ['add', 0],
            ['delete', 0],
          ],
      call,
    )
    return
  }
  // Give all puts the same causal context, so that none supersedes another and the store keeps their values as
  // siblings.
  const replaces = shape === 'siblings' ? { replaces: await store.get(key, call) } : {}
  for (const part of entry.parts) await store.put(key, part, { ...call, ...replaces, ttlMs })
}
