import { text, utf8 } from '../../foundation/bytes.ts'
import { checksum } from '../../foundation/checksum.ts'
import { blobKeyspace } from '../../ports/key-value/blob-keys.ts'
import type {
  CallOptions,
  Comparison,
  KeyRange,
  KeyValueStore,
  Operation,
  StoredRow,
} from '../../ports/key-value/key-value-store.ts'
import { limits } from '../../ports/key-value/limits.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import type { Version } from '../../ports/key-value/version.ts'
import type { BlockContext } from '../core/block-context.ts'
import { parseRow } from '../core/rows/parse-row.ts'
import { readPage } from '../core/rows/read-pages.ts'
import { encodeBound } from '../keyspace/key-codec.ts'
import { encodeJson } from '../keyspace/value-codec.ts'

/** The size of the CRC-32 with which a chunk's row begins. */
export const HEADER_BYTES = 4
const DIGITS = 16
const REQUEST_TIMEOUT_MS = 30_000

/** Identifies the chunks of one upload of a key. */
export interface Owner {
  readonly key: string
  readonly id: string
}

export interface Manifest extends Owner {
  readonly sizeBytes: number
  readonly chunkBytes: number
  readonly sha256: string
  readonly metadata: unknown
  /** Greater than that of every blob that was stored before. Unlike a row's version, it survives an export. */
  readonly ordinal: number
  readonly createdAtMs: number
  readonly expiresAtMs: number | undefined
}

export interface UploadRow extends Owner {
  /** Set by an uploader that has given up. */
  readonly isInterrupted?: true
}

type Expiring = Pick<Manifest, 'expiresAtMs'>

const padded = (number: number): string => String(number).padStart(DIGITS, '0')
const isOwner = ({ key, id }: Owner): boolean => typeof key === 'string' && typeof id === 'string'

/** The engine's name is not enough: a cluster's node serves HTTP, and collects, through an `embedded` store. */
export function kindOf({
  guarantees: { engine, durability },
}: KeyValueStore): 'directory' | 'cluster' | 'other' {
  if (engine === 'embedded' && durability === 'synced') return 'directory'
  return engine === 'embedded' || engine === 'remote' ? 'cluster' : 'other'
}

export const parseOwner = ({ key, value }: StoredRow): UploadRow => parseRow<UploadRow>(key, value, isOwner)

export const parseManifest = ({ key, value }: StoredRow): Manifest =>
  parseRow<Manifest>(key, value, (row) => isOwner(row) && row.sizeBytes >= 0 && row.chunkBytes > 0)

export const putJson = (key: Uint8Array, row: object, ttlMs?: number): Operation => ({
  kind: 'put',
  key,
  value: encodeJson(row),
  ttlMs,
})

/** Computes the header of a chunk's row. It covers the chunk's position, so a misplaced chunk is detected too. */
export function headerOf(id: string, index: number, row: Uint8Array): Uint8Array {
  const crc = checksum(row.subarray(HEADER_BYTES), checksum(utf8(`${id}/${index}`)))
  return Uint8Array.of(crc >>> 24, crc >>> 16, crc >>> 8, crc)
}

/** The rows of one blob store (see DESIGN.md), as accessed by one call. */
export class BlobRows {
  readonly context: BlockContext
  readonly name: string
  readonly where: string
  readonly call: CallOptions

  constructor(context: BlockContext, name: string, { signal, timeoutMs = REQUEST_TIMEOUT_MS }: CallOptions) {
    this.context = context
    this.name = name
    this.where = `blobs ${name}`
    this.call = { signal, timeoutMs }
  }

  manifest(key: string): Uint8Array {
    return this.#key(`blob/${key}`)
  }

  chunk(id: string, index: number): Uint8Array {
    return this.#key(`chunk/${id}/${padded(index)}`)
  }

  upload({ key, id }: Owner): Uint8Array {
    return this.#key(`upload/${key}\0${id}`)
  }

  uploads(key?: string): KeyRange {
    return prefixRange(this.#key(key === undefined ? 'upload/' : `upload/${key}\0`))
  }

  hold(id: string): Uint8Array {
    return this.#key(`hold/${id}`)
  }

  order(id: string, ordinal: number): Uint8Array {
    return this.#key(`order/${padded(ordinal)}/${id}`)
  }

  /** The entry in the collector's queue for a blob that has a TTL. */
  expiry(id: string, atMs: number): Uint8Array {
    return this.#key(`due/${padded(atMs)}/${id}/expired`)
  }

  get queue(): KeyRange {
    return prefixRange(this.#key('due/'))
  }

  dueAtMs({ key }: StoredRow): number {
    return Number(text(key).split('/')[1])
  }

  /** Protects chunks from collection for at least `forMs`, as measured by the store. */
  setHold(id: string, forMs: number): Operation {
    if (forMs === 0) return { kind: 'delete', key: this.hold(id) }
    const expiresAtMs = this.context.runtime.clock.wallMs() + forMs
    return putJson(
      this.hold(id),
      { expiresAtMs },
      Math.min(Math.max(forMs, limits.ttlMsMin), limits.ttlMsMax),
    )
  }

  async readHold(id: string): Promise<Comparison & { readonly isHeld: boolean }> {
    const key = this.hold(id)
    const { value, version } = await this.context.store.get(key, this.call)
    const hold = value && parseRow<Expiring>(key, value, () => true)
    return { key, version, isHeld: hold !== undefined && !this.isOverdue(hold) }
  }

  /** The TTLs of a directory stop while its only process is suspended, so there the wall clock also counts. */
  isOverdue({ expiresAtMs = Number.POSITIVE_INFINITY }: Expiring): boolean {
    const { store, runtime } = this.context
    return kindOf(store) === 'directory' && expiresAtMs < runtime.clock.wallMs()
  }

  /** Hands chunks to the collector. The same commit must remove the manifest or the upload that owns them. */
  retire({ key, id, ordinal, expiresAtMs }: Owner & Partial<Manifest>, graceMs: number): Operation[] {
    const atMs = graceMs === 0 ? 0 : Math.floor(this.context.runtime.clock.wallMs()) + graceMs
    const operations = [
      putJson(this.#key(`due/${padded(atMs)}/${id}`), { key, id }),
      this.setHold(id, graceMs),
    ]
    if (ordinal !== undefined) operations.push({ kind: 'delete', key: this.order(id, ordinal) })
    if (expiresAtMs !== undefined) operations.push({ kind: 'delete', key: this.expiry(id, expiresAtMs) })
    return operations
  }

  async readManifest(of: string): Promise<{ readonly manifest?: Manifest; readonly version: Version }> {
    const key = this.manifest(of)
    const { value, version } = await this.context.store.get(key, this.call)
    return value === undefined ? { version } : { manifest: parseManifest({ key, value, version }), version }
  }

  /** Returns the index after the last stored chunk. An unfinished upload may have gaps before it. */
  chunksEnd(id: string): Promise<number> {
    return this.#nextNumber(`chunk/${id}/`)
  }

  nextOrdinal(): Promise<number> {
    return this.#nextNumber('order/')
  }

  async #nextNumber(under: string): Promise<number> {
    const prefix = this.#key(under)
    const options = { ...this.call, reverse: true, limit: 1, valueBytesMax: 0 }
    const [last] = await readPage(this.context.store, prefixRange(prefix), options)
    return last === undefined ? 0 : Number.parseInt(text(last.key.subarray(prefix.length)), 10) + 1
  }

  #key(rest: string): Uint8Array {
    return encodeBound(blobKeyspace(this.name), rest)
  }
}
