import type { Operation } from '../../ports/key-value/key-value-store.ts'
import { absent } from '../../ports/key-value/version.ts'
import type { Entry } from '../keyspace/entry.ts'
import type { KeyspaceHandle } from '../keyspace/keyspace.ts'
import { withUnknownFields } from '../keyspace/unknown-fields.ts'
import type { ReadSet } from './read-set.ts'
import type { UsedKey } from './used-keys.ts'

/** Encodes a value for `tx.put`. An encoding error is deferred: it is thrown at the commit, if there is one. */
export function encodeLater<Value>(
  handle: KeyspaceHandle<Value>,
  value: Value,
): Uint8Array | Promise<Uint8Array> {
  let encoded: Uint8Array | Promise<Uint8Array>
  try {
    encoded = handle.encode(value)
  } catch (error) {
    encoded = Promise.reject(error)
  }
  if (encoded instanceof Uint8Array) return encoded
  encoded.catch(() => undefined)
  return encoded
}

/** What `tx.get` returns for a key that the attempt has written. */
export async function writtenEntry<Value>(
  handle: KeyspaceHandle<Value>,
  { name, value }: UsedKey,
): Promise<Entry<Value>> {
  if (value === undefined) return { exists: false, value: undefined, version: absent }
  return { exists: true, value: await handle.read(name, await value), version: absent }
}

/** The operation for a written key. If the attempt has read that key, it keeps the fields that its schema hid. */
export function writeOperation(used: UsedKey, reads: ReadSet): Operation | Promise<Operation> {
  const { key, value, ttlMs, schema, wasDeleted } = used
  if (value === undefined) return { kind: 'delete', key }
  const put = (bytes: Uint8Array): Operation =>
    ttlMs === undefined ? { kind: 'put', key, value: bytes } : { kind: 'put', key, value: bytes, ttlMs }
  const stored = schema === undefined || wasDeleted ? undefined : reads.storedValueOf(used)
  if (stored === undefined && value instanceof Uint8Array) return put(value)
  return Promise.resolve(value)
    .then((bytes) => (stored === undefined ? bytes : withUnknownFields(schema!, stored, bytes)))
    .then(put)
}
