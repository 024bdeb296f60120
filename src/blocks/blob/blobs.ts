import { isDeepStrictEqual } from 'node:util'
import { compareBytes, concatBytes } from '../../foundation/bytes.ts'
import {
  checkNames,
  checkOptions,
  type Misplaced,
  type Names,
  noFilters,
  stringFilter,
} from '../../foundation/check-names.ts'
import { checkResourceName, NAME_CHARACTERS_MAX } from '../../foundation/resource-name.ts'
import { BLOB_KEYSPACE_PREFIX, blobKeyspace } from '../../ports/key-value/blob-keys.ts'
import type {
  CallOptions,
  Comparison,
  KeyValueStore,
  Operation,
} from '../../ports/key-value/key-value-store.ts'
import { limits, refuseArgument } from '../../ports/key-value/limits.ts'
import { callNames } from '../../ports/key-value/names.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import { requireGuarantee } from '../../ports/key-value/require-guarantee.ts'
import { validateCallOptions } from '../../ports/key-value/validation.ts'
import type { Version } from '../../ports/key-value/version.ts'
import type { BlockContext } from '../core/block-context.ts'
import { errorText } from '../core/error-text.ts'
import { logOf, monitorOf } from '../core/monitor.ts'
import { unlessTransformed } from '../core/replacement.ts'
import { readPage, readPages } from '../core/rows/read-pages.ts'
import {
  type AnyKeyspaceSettings,
  createKeyspace,
  settingsFrom,
  settingsOf,
} from '../keyspace/create-keyspace.ts'
import { readBySchema } from '../keyspace/read-by-schema.ts'
import { jsonCodec, rewritableCodec, type ValueCodec } from '../keyspace/value-codec.ts'
import { BlobRows, kindOf, type Manifest, parseManifest, parseOwner } from './blob-rows.ts'
import type {
  BlobInfo,
  BlobListOptions,
  BlobPruneOptions,
  BlobPutOptions,
  BlobReadOptions,
  BlobSource,
  BlobsOptions,
  StoredBlob,
} from './blob-types.ts'
import { blobsNames, checkInteger, checkKey, checkPutOptions, putNames } from './check-arguments.ts'
import { Chunker } from './chunker.ts'
import { collect, collectOnce, collectOrWarn } from './collect.ts'
import { download, streamOf } from './download.ts'
import { Upload } from './upload.ts'

const METADATA_BYTES_MAX = 64 << 10
const PAGE_ROWS = 256

interface VersionedManifest {
  readonly manifest: Manifest
  readonly version: Version
}

/** Other writes wait behind the bytes in flight, so a shared store gets few at a time. */
function transferOf(store: KeyValueStore): { readonly chunkBytes: number; readonly concurrency: number } {
  // Together they fit the log's reusable buffer.
  if (kindOf(store) === 'directory') return { chunkBytes: 512 << 10, concurrency: 6 }
  return { chunkBytes: 64 << 10, concurrency: store.guarantees.engine === 'postgres' ? 1 : 4 }
}

/**
 * Stores values of any size, such as checkpoints, and streams them in constant memory.
 *
 * ```ts
 * const checkpoints = dure.blobs('checkpoints')
 * await checkpoints.put('run-7/step-9000', createReadStream('model.pt'), { metadata: { loss: 0.31 } })
 * const blob = await checkpoints.get('run-7/step-9000')
 * if (blob !== undefined) await pipeline(blob.stream(), createWriteStream('restored.pt'))
 * ```
 *
 * Guarantee: a blob appears whole or not at all, and `put`, `get` and `delete` are linearizable. In every method,
 * `timeoutMs` (default 30,000) limits each request to the store, and `signal` the whole call.
 */
export class Blobs<Metadata = unknown, SchemaInput = never> {
  readonly name: string
  readonly #context: BlockContext
  readonly #codec: ValueCodec<Metadata>
  readonly #retention: { readonly graceMs: number; readonly resumeMs: number }
  readonly #replication: AnyKeyspaceSettings | undefined

  constructor(context: BlockContext, name: string, options: BlobsOptions<Metadata> = {}) {
    checkResourceName('blob store', name, NAME_CHARACTERS_MAX - BLOB_KEYSPACE_PREFIX.length)
    checkOptions('dure.blobs', options, blobsNames)
    requireGuarantee(context.store.guarantees, { commit: 'partition', leases: true })
    const { schema, acknowledge, copies, graceMs = 60_000, resumeMs = 3_600_000 } = options
    checkInteger('graceMs', graceMs, 0, limits.ttlMsMax)
    checkInteger('resumeMs', resumeMs, limits.ttlMsMin, limits.ttlMsMax)
    if (acknowledge === 1 && copies !== 1)
      refuseArgument('acknowledge is 1, so a failover could lose part of a blob', "use at least 2, or 'all'")
    this.name = name
    this.#context = context
    this.#codec = jsonCodec(schema)
    this.#retention = { graceMs, resumeMs }
    const given = {
      ...(acknowledge !== undefined && { acknowledge }),
      ...(copies !== undefined && { copies }),
    }
    if (Object.keys(given).length > 0) this.#replication = settingsFrom({ copy: 'primary', ...given })
  }

  /**
   * Stores or replaces a blob. Of concurrent puts, the last to finish wins. After a failure, put the whole source
   * again: the chunks that are already stored are not rewritten.
   *
   * Errors: those of the source and of the store; `lease-lost` if the upload stalled for `resumeMs` or was resumed by
   * another call. The earlier blob remains, unless the outcome is `unknown`.
   */
  async put(
    key: string,
    source: BlobSource,
    options: BlobPutOptions<Metadata | SchemaInput> = {},
  ): Promise<BlobInfo<Metadata> & { readonly resumedBytes: number }> {
    checkKey(key)
    const rows = this.#rows('put', options, putNames)
    checkPutOptions(options)
    const { chunkBytes, concurrency } = transferOf(this.#context.store)
    const settings = { ...options, ...this.#retention, concurrency: options.concurrency ?? concurrency }
    const chunker = new Chunker(source, chunkBytes)
    const end = monitorOf(this.#context).calls.begin('blobs.put')
    try {
      const metadata = await this.#serialize(options.metadata)
      await this.#createKeyspace(rows.call)
      const upload = new Upload(rows, key, { ...settings, metadata })
      const manifest = await upload.run(chunker)
      await this.#afterRemoval(rows)
      return { ...(await this.#infoOf(manifest)), resumedBytes: upload.progress.resumedBytes }
    } finally {
      end()
      chunker.close()
    }
  }

  /** Returns the current version of a blob, without reading its content. */
  async get(key: string, options: CallOptions = {}): Promise<StoredBlob<Metadata> | undefined> {
    checkKey(key)
    const rows = this.#rows('get', options, callNames)
    const { manifest } = await rows.readManifest(key)
    if (manifest === undefined || rows.isOverdue(manifest)) return undefined
    const read = (range: BlobReadOptions = {}): AsyncGenerator<Uint8Array, void> => {
      const chunks = this.#rows('stream', range, { start: true, end: true, ...callNames })
      const { start = 0, end = Number.MAX_SAFE_INTEGER } = range
      checkInteger('start', start, 0)
      checkInteger('end', end, start)
      return download(chunks, manifest, { start, end: Math.min(end, manifest.sizeBytes) })
    }
    return {
      ...(await this.#infoOf(manifest)),
      stream: (range) => streamOf(read(range)),
      async bytes(range) {
        const pieces = await Array.fromAsync(read(range))
        return concatBytes(pieces)
      },
    }
  }

  /**
   * Lists the blobs in key order. A long list is not read from one snapshot. A blob whose metadata fails the schema is
   * listed without it, and a warning is logged.
   */
  async *list(options: BlobListOptions = {}): AsyncIterable<BlobInfo<Metadata>> {
    const rows = this.#rows('list', options, { prefix: stringFilter, after: true, limit: true, ...callNames })
    for await (const { manifest } of this.#scan(rows, options)) yield await this.#listedInfoOf(rows, manifest)
  }

  /** Deletes a blob, and the failed uploads of its key. Returns whether the blob existed. */
  async delete(key: string, options: CallOptions = {}): Promise<boolean> {
    checkKey(key)
    const rows = this.#rows('delete', options, callNames)
    for (const row of await readPage(this.#context.store, rows.uploads(key), rows.call)) {
      const upload = parseOwner(row)
      if (upload.isInterrupted) await this.#remove(rows, row, rows.retire(upload, 0))
    }
    for (;;) {
      const { manifest, version } = await rows.readManifest(key)
      const exists = manifest !== undefined && !rows.isOverdue(manifest)
      if (manifest !== undefined && !(await this.#removeBlob(rows, { manifest, version }))) continue
      await this.#afterRemoval(rows)
      return exists
    }
  }

  /**
   * Deletes all but the `keepLast` most recently stored blobs with the prefix, and returns their keys, oldest first.
   * The order is that of the store's commits, not of keys or clocks. A blob that is replaced meanwhile is kept.
   */
  async prune(options: BlobPruneOptions): Promise<string[]> {
    const names = { prefix: stringFilter, keepLast: true, dryRun: 'boolean', ...callNames } as const
    const rows = this.#rows('prune', options, names, noFilters('it selects only by "prefix"'))
    const { prefix, keepLast, dryRun } = options
    checkInteger('keepLast', keepLast, 0)
    const blobs = await Array.fromAsync(this.#scan(rows, { prefix }))
    blobs.sort(
      (left, right) => left.manifest.ordinal - right.manifest.ordinal || left.version - right.version,
    )
    const surplus = blobs.slice(0, Math.max(0, blobs.length - keepLast))
    if (dryRun) return surplus.map(({ manifest }) => manifest.key)
    const deleted: string[] = []
    for (const blob of surplus) if (await this.#removeBlob(rows, blob)) deleted.push(blob.manifest.key)
    await this.#afterRemoval(rows)
    return deleted
  }

  /** Deletes the chunks whose `graceMs` or `resumeMs` has passed. This also happens in the background, once a minute. */
  async collect(options: CallOptions = {}): Promise<void> {
    await collect(this.#rows('collect', options, callNames, noFilters('remove it')))
  }

  #rows<Options extends CallOptions>(
    method: string,
    options: Options,
    names: Names<Options>,
    misplaced?: Misplaced,
  ): BlobRows {
    checkNames(`the options of blobs.${method}`, options, names, misplaced)
    const rows = new BlobRows(this.#context, this.name, options)
    validateCallOptions(rows.call)
    return rows
  }

  async *#scan(rows: BlobRows, options: BlobListOptions): AsyncGenerator<VersionedManifest> {
    const { prefix = '', after = '', limit = Number.MAX_SAFE_INTEGER } = options
    checkKey(prefix, 'prefix')
    checkKey(after, 'after')
    checkInteger('limit', limit, 1)
    const { from: first, to } = prefixRange(rows.manifest(prefix))
    const next = rows.manifest(`${after}\0`)
    if (compareBytes(next, to!) >= 0) return
    const range = { from: compareBytes(next, first) > 0 ? next : first, to }
    const pages = readPages(this.#context.store, range, { ...rows.call, limit: Math.min(limit, PAGE_ROWS) })
    let count = 0
    for await (const page of pages) {
      for (const row of page) {
        const manifest = parseManifest(row)
        if (rows.isOverdue(manifest)) continue
        yield { manifest, version: row.version }
        if (++count === limit) return
      }
    }
  }

  #removeBlob(rows: BlobRows, { manifest, version }: VersionedManifest): Promise<boolean> {
    const row = { key: rows.manifest(manifest.key), version }
    return this.#remove(rows, row, rows.retire(manifest, this.#retention.graceMs))
  }

  async #remove(rows: BlobRows, { key, version }: Comparison, retirement: Operation[]): Promise<boolean> {
    const operations: Operation[] = [{ kind: 'delete', key }, ...retirement]
    const result = await this.#context.store.commit(
      { comparisons: [{ key, version }], operations },
      rows.call,
    )
    return result.committed
  }

  async #afterRemoval(rows: BlobRows): Promise<void> {
    await (this.#retention.graceMs === 0 ? collectOrWarn(rows) : collectOnce(rows))
  }

  async #createKeyspace(call: CallOptions): Promise<void> {
    if (this.#replication === undefined) return
    const keyspace = blobKeyspace(this.name)
    // Every user may read the settings, but `createKeyspace` needs an administrator's role.
    if (!isDeepStrictEqual(await settingsOf(this.#context.store, keyspace, call), this.#replication))
      await createKeyspace(this.#context, keyspace, this.#replication, call)
  }

  async #serialize(metadata: unknown): Promise<unknown> {
    if (metadata === undefined) return undefined
    const { schema } = this.#codec
    const bytes = await unlessTransformed(
      this.#codec.encode(metadata as Metadata),
      schema && rewritableCodec(schema).encode(metadata as Metadata),
      { call: 'blobs.put', advice: 'transform the metadata before the call, and not in the schema' },
    )
    if (bytes.length > METADATA_BYTES_MAX)
      refuseArgument(`the metadata has ${bytes.length} bytes`, `at most ${METADATA_BYTES_MAX} are allowed`)
    return this.#codec.decode(bytes)
  }

  async #listedInfoOf({ where }: BlobRows, manifest: Manifest): Promise<BlobInfo<Metadata>> {
    try {
      return await this.#infoOf(manifest)
    } catch (err) {
      const { key } = manifest
      logOf(this.#context).warn(
        { event: 'blob-metadata-unreadable', where, key, err },
        `${where}: ${JSON.stringify(key)} is listed without its metadata: ${errorText(err)}`,
      )
      return this.#infoOf({ ...manifest, metadata: undefined })
    }
  }

  async #infoOf(manifest: Manifest): Promise<BlobInfo<Metadata>> {
    const { key, sizeBytes, sha256, metadata: stored, createdAtMs, expiresAtMs } = manifest
    const { schema } = this.#codec
    const metadata =
      schema && stored !== undefined ? await readBySchema(schema, stored) : (stored as Metadata)
    return { key, sizeBytes, sha256, metadata, createdAtMs, expiresAtMs }
  }
}
