import { createHash } from 'node:crypto'
import { isDeepStrictEqual } from 'node:util'
import { DureError } from '../../foundation/errors.ts'
import type { Comparison, Operation } from '../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { absent, type Version } from '../../ports/key-value/version.ts'
import { aborted, unlessAborted } from '../core/block-context.ts'
import { callHook } from '../core/monitor.ts'
import { readPage } from '../core/rows/read-pages.ts'
import {
  type BlobRows,
  HEADER_BYTES,
  headerOf,
  type Manifest,
  type Owner,
  parseOwner,
  putJson,
} from './blob-rows.ts'
import type { BlobPutOptions } from './blob-types.ts'
import type { Chunker } from './chunker.ts'
import { chunkDeletions, collectOrWarn } from './collect.ts'

const RELEASE_TIMEOUT_MS = 2_000

interface UploadOptions extends BlobPutOptions {
  readonly concurrency: number
  readonly graceMs: number
  readonly resumeMs: number
}

/** One call of `put`: writes the chunks, and then publishes the manifest. */
export class Upload {
  readonly progress = { storedBytes: 0, resumedBytes: 0 }
  readonly #rows: BlobRows
  readonly #options: UploadOptions
  readonly #inFlight: Promise<void>[] = []
  #owner: Owner
  /** The upload's row, which every write compares. A blob smaller than a chunk takes one commit, and has none. */
  #fence: Comparison | undefined
  /** The index after the last chunk that an earlier attempt has left. */
  #resumedEnd = 0
  #renewAtMs = 0
  #mayBePublished = false

  constructor(rows: BlobRows, key: string, options: UploadOptions) {
    const { random } = rows.context.runtime
    this.#rows = rows
    this.#options = options
    this.#owner = { key, id: `${random.id().toString(36)}-${random.id().toString(36)}` }
  }

  async run(chunker: Chunker): Promise<Manifest> {
    try {
      return await this.#transfer(chunker)
    } catch (thrown) {
      const { signal } = this.#rows.call
      const cause = signal?.aborted && thrown === signal.reason ? aborted(signal) : thrown
      await Promise.all(this.#inFlight)
      await this.#release()
      if (!(cause instanceof DureError) || (this.#mayBePublished && cause.outcome === 'unknown')) throw cause
      // Whatever became of a chunk, the outcome is `failed`, because no manifest refers to it.
      const { code, message, retryable, retryAfterMs } = cause
      throw new DureError(
        code,
        `${this.#rows.where}: ${JSON.stringify(this.#owner.key)} was not stored: ${message}`,
        { cause, retryable, ...(retryAfterMs !== undefined && { retryAfterMs }) },
      )
    }
  }

  async #transfer(chunker: Chunker): Promise<Manifest> {
    const { concurrency, signal, sha256: expected } = this.#options
    const failed = new AbortController()
    const hash = createHash('sha256')
    const read = () => unlessAborted(unlessAborted(chunker.next(), failed.signal), signal)
    let next = await read()
    if (!next.done) await this.#begin()
    let index = 0
    for (; !next.done; next = await read()) {
      const row = next.value
      hash.update(row.subarray(HEADER_BYTES))
      if (this.#inFlight.length >= concurrency) await this.#inFlight.shift()
      failed.signal.throwIfAborted()
      const written = this.#writeChunk(index++, row).then(() => chunker.recycle(row))
      this.#inFlight.push(written.catch((error) => failed.abort(error)))
    }
    await Promise.all(this.#inFlight)
    failed.signal.throwIfAborted()

    const tail = next.value.subarray(HEADER_BYTES)
    const sha256 = hash.update(tail).digest('hex')
    if (expected !== undefined && expected.toLowerCase() !== sha256)
      refuseArgument(`the source has the SHA-256 ${sha256}, not ${expected}`, 'check that it is complete')
    if (this.#resumedEnd > index)
      for await (const surplus of chunkDeletions(this.#rows, this.#owner.id, index))
        await this.#commit(surplus)
    const { chunkBytes } = chunker
    const content = { sizeBytes: index * chunkBytes + tail.length, chunkBytes, sha256 }
    const manifest = await this.#publish(content, tail.length > 0 ? [this.#putChunk(index, next.value)] : [])
    this.#report(tail.length)
    return manifest
  }

  async #begin(): Promise<void> {
    const rows = this.#rows
    for (const row of await readPage(rows.context.store, rows.uploads(this.#owner.key), rows.call)) {
      const { key, id, isInterrupted } = parseOwner(row)
      if ((isInterrupted || this.#options.resume) && (await this.#claim({ key, id }, row.version))) {
        this.#resumedEnd = await rows.chunksEnd(id)
        break
      }
    }
    if (this.#fence === undefined && !(await this.#claim(this.#owner, absent))) throw this.#lost()
    // Free space before taking more.
    await collectOrWarn(rows)
  }

  /** Writes the upload's row, which fences off its previous writer. */
  async #claim(owner: Owner, version: Version): Promise<boolean> {
    const { context, call } = this.#rows
    const key = this.#rows.upload(owner)
    const operations = [putJson(key, owner), this.#renewal(owner)]
    const result = await context.store.commit({ comparisons: [{ key, version }], operations }, call)
    if (!result.committed) return false
    this.#owner = owner
    this.#fence = { key, version: result.version }
    return true
  }

  #renewal({ id }: Owner): Operation {
    const { resumeMs } = this.#options
    const intervalMs = Math.ceil(resumeMs / 100)
    this.#renewAtMs = this.#rows.context.runtime.clock.monotonicMs() + intervalMs
    return this.#rows.setHold(id, resumeMs + intervalMs)
  }

  #putChunk(index: number, row: Uint8Array): Operation {
    row.set(headerOf(this.#owner.id, index, row))
    return { kind: 'put', key: this.#rows.chunk(this.#owner.id, index), value: row }
  }

  async #writeChunk(index: number, row: Uint8Array): Promise<void> {
    const { store, runtime } = this.#rows.context
    const put = this.#putChunk(index, row)
    // Comparing the bytes detects both a different source and a damaged chunk.
    const stored = index < this.#resumedEnd ? (await store.get(put.key, this.#rows.call)).value : undefined
    const isStored = stored !== undefined && isDeepStrictEqual(new Uint8Array(stored), row)
    const operations = isStored ? [] : [put]
    if (runtime.clock.monotonicMs() >= this.#renewAtMs) operations.push(this.#renewal(this.#owner))
    if (operations.length > 0) await this.#commit(operations)
    if (isStored) this.progress.resumedBytes += row.length - HEADER_BYTES
    this.#report(row.length - HEADER_BYTES)
  }

  async #publish(
    content: Pick<Manifest, 'sizeBytes' | 'chunkBytes' | 'sha256'>,
    lastChunk: readonly Operation[],
  ): Promise<Manifest> {
    const rows = this.#rows
    const { metadata, ttlMs, graceMs } = this.#options
    const { id } = this.#owner
    const key = rows.manifest(this.#owner.key)
    const ordinal = await rows.nextOrdinal()
    const createdAtMs = Math.floor(rows.context.runtime.clock.wallMs())
    const expiresAtMs = ttlMs === undefined ? undefined : createdAtMs + ttlMs
    const manifest = { ...this.#owner, ...content, metadata, ordinal, createdAtMs, expiresAtMs }
    const operations: Operation[] = [
      ...lastChunk,
      putJson(key, manifest, ttlMs),
      putJson(rows.order(id, ordinal), {}, ttlMs),
      { kind: 'delete', key: rows.upload(this.#owner) },
      rows.setHold(id, ttlMs === undefined ? 0 : ttlMs + graceMs),
    ]
    if (expiresAtMs !== undefined) operations.push(putJson(rows.expiry(id, expiresAtMs), this.#owner))
    for (;;) {
      const { manifest: replaced, version } = await rows.readManifest(this.#owner.key)
      // Another put has resumed this upload, and finished it.
      if (replaced?.id === id) throw this.#lost()
      const retirement = replaced === undefined ? [] : rows.retire(replaced, graceMs)
      this.#mayBePublished = true
      if (await this.#commit([...operations, ...retirement], [{ key, version }])) return manifest
    }
  }

  /** Throws if the upload was fenced off, and returns false if one of the `conditions` has failed. */
  async #commit(operations: readonly Operation[], conditions: readonly Comparison[] = []): Promise<boolean> {
    const fence = this.#fence
    const comparisons = fence === undefined ? conditions : [fence, ...conditions]
    const result = await this.#rows.context.store.commit({ comparisons, operations }, this.#rows.call)
    if (!result.committed && fence !== undefined && result.found[0] !== fence.version) throw this.#lost()
    return result.committed
  }

  /** Lets the next put of the key resume this upload. */
  async #release(): Promise<void> {
    if (this.#fence === undefined) return
    const operations = [putJson(this.#fence.key, { ...this.#owner, isInterrupted: true })]
    await this.#rows.context.store
      .commit({ comparisons: [this.#fence], operations }, { timeoutMs: RELEASE_TIMEOUT_MS })
      // The caller gets the error that ended the upload, which is now left as after a crash.
      .catch(() => undefined)
  }

  #report(addedBytes: number): void {
    const { onProgress } = this.#options
    const { context, where } = this.#rows
    this.progress.storedBytes += addedBytes
    const progress = { ...this.progress }
    if (onProgress !== undefined)
      void callHook(context, { hook: 'onProgress', where }, () => onProgress(progress))
  }

  #lost(): DureError {
    const found = `another put has resumed the upload, or it made no progress for ${this.#options.resumeMs} ms (resumeMs)`
    return new DureError('lease-lost', `${found}. Put the blob again`, { retryable: true })
  }
}
