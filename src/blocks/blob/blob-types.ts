import type { CallOptions } from '../../ports/key-value/key-value-store.ts'
import type { SchemaOption } from '../keyspace/standard-schema.ts'

export interface BlobsOptions<Metadata = unknown, SchemaInput = never> {
  /** Validates the metadata of each blob. */
  readonly schema?: SchemaOption<Metadata, SchemaInput> | undefined
  /**
   * How many replicas have each write on disk before it is acknowledged: at least 2, or `all`. With this option or
   * `copies`, the first `put` creates a primary-replica keyspace for the blobs, which needs Dure's own engine.
   */
  readonly acknowledge?: number | 'all' | undefined
  /** The number of replicas (default 3). See `acknowledge`. */
  readonly copies?: number | undefined
  /** How long readers can continue after a blob is replaced, deleted or expired (default 60,000). The writer's value applies. */
  readonly graceMs?: number | undefined
  /** How long an upload that makes no progress is kept (default one hour). */
  readonly resumeMs?: number | undefined
}

/** Bytes, a Node or web stream, or any iterable of bytes. An iterable may reuse its buffer. */
export type BlobSource =
  Uint8Array | Iterable<Uint8Array> | AsyncIterable<Uint8Array> | ReadableStream<Uint8Array>

export interface BlobPutOptions<Metadata = unknown> extends CallOptions {
  /** A JSON value of up to 64 KiB. */
  readonly metadata?: Metadata | undefined
  /** Time to live, from the end of the upload. */
  readonly ttlMs?: number | undefined
  /** The expected SHA-256, in hexadecimal. A source with another hash is not stored, and the call throws `invalid`. */
  readonly sha256?: string | undefined
  /**
   * Also resumes an upload of this key that has not reported a failure, as after a crash. If that upload is still
   * running, it fails with `lease-lost`.
   */
  readonly resume?: boolean | undefined
  /**
   * The number of chunks in flight, from 1 to 64. More is faster, but delays other writes to the store. The default
   * depends on the store.
   */
  readonly concurrency?: number | undefined
  /**
   * Receives `{ storedBytes, resumedBytes }` after each chunk. `storedBytes` includes `resumedBytes`, which an earlier
   * upload had stored. If it throws, the error is logged.
   */
  readonly onProgress?:
    | ((progress: { readonly storedBytes: number; readonly resumedBytes: number }) => unknown)
    | undefined
}

export interface BlobListOptions extends CallOptions {
  /** Lists only the keys that start with this string. */
  readonly prefix?: string | undefined
  /** Starts after this key. */
  readonly after?: string | undefined
  /** Maximum number of blobs to list. */
  readonly limit?: number | undefined
}

export interface BlobPruneOptions extends CallOptions {
  /** Prunes only among the keys that start with this string. */
  readonly prefix?: string | undefined
  /** How many of the most recently stored blobs to keep. */
  readonly keepLast: number
  /** Deletes nothing, and returns the keys that would be deleted. */
  readonly dryRun?: boolean | undefined
}

export interface BlobReadOptions extends CallOptions {
  /** The offset of the first byte (default 0). */
  readonly start?: number | undefined
  /** The offset after the last byte. The default, and the effective maximum, is the blob's size. */
  readonly end?: number | undefined
}

export interface BlobInfo<Metadata = unknown> {
  readonly key: string
  readonly sizeBytes: number
  /** In hexadecimal. */
  readonly sha256: string
  readonly metadata: Metadata | undefined
  /** When the upload ended, by the uploader's clock. */
  readonly createdAtMs: number
  readonly expiresAtMs: number | undefined
}

/** One version of a blob. It never returns bytes of another version. */
export interface StoredBlob<Metadata = unknown> extends BlobInfo<Metadata> {
  /**
   * Streams the content, or a range of it. Each chunk is verified by its CRC-32, and a whole blob also by its SHA-256.
   *
   * Errors: `corrupt`; `snapshot-expired` if this version was removed more than `graceMs` ago.
   */
  stream(options?: BlobReadOptions): ReadableStream<Uint8Array>
  /** Like `stream`, but reads into memory. */
  bytes(options?: BlobReadOptions): Promise<Uint8Array>
}
