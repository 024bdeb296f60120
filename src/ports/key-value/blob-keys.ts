import { textAfter } from '../../foundation/bytes.ts'

/** A blob store keeps all its rows in one keyspace, which can therefore have its own replicas. */
export const BLOB_KEYSPACE_PREFIX = 'dure-blobs-'

export const blobKeyspace = (name: string): string => BLOB_KEYSPACE_PREFIX + name

/** Returns the name of the blob store that owns a keyspace, if any. */
export const blobStoreOf = (keyspace: string): string | undefined =>
  keyspace.startsWith(BLOB_KEYSPACE_PREFIX) ? keyspace.slice(BLOB_KEYSPACE_PREFIX.length) : undefined

export const isChunkKey = (key: Uint8Array): boolean =>
  textAfter(BLOB_KEYSPACE_PREFIX, key)?.includes('\0chunk/') === true
