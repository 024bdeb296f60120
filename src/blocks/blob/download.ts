import { createHash } from 'node:crypto'
import { equalBytes } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import type { Timer } from '../../runtime/runtime.ts'
import { aborted, housekeepingTimers } from '../core/block-context.ts'
import { monitorOf } from '../core/monitor.ts'
import { type BlobRows, HEADER_BYTES, headerOf, type Manifest } from './blob-rows.ts'

const READS_IN_FLIGHT = 4
/** `dure.close` does not wait for a reader that has taken nothing for this long, because it may have been dropped. */
const STALL_MS = 1_000

interface ByteRange {
  readonly start: number
  readonly end: number
}

/** Yields the verified bytes from `start` up to `end`, which is at most the blob's size. */
export async function* download(
  rows: BlobRows,
  manifest: Manifest,
  range: ByteRange,
): AsyncGenerator<Uint8Array, void> {
  const { runtime } = rows.context
  const { calls } = monitorOf(rows.context)
  let end: (() => void) | undefined = calls.begin('blob.stream')
  let stall: Timer | undefined
  const abandon = (): void => {
    end?.()
    end = undefined
  }
  try {
    for await (const piece of verifiedChunks(rows, manifest, range)) {
      stall = housekeepingTimers(runtime, STALL_MS).timer(STALL_MS, abandon)
      yield piece
      stall.cancel()
      end ??= calls.begin('blob.stream')
    }
  } finally {
    stall?.cancel()
    abandon()
  }
}

async function* verifiedChunks(
  rows: BlobRows,
  manifest: Manifest,
  { start, end }: ByteRange,
): AsyncGenerator<Uint8Array, void> {
  if (start >= end) return
  const { chunkBytes, sizeBytes, sha256 } = manifest
  const hash = end - start === sizeBytes ? createHash('sha256') : undefined
  const last = Math.floor((end - 1) / chunkBytes)
  const reads: Promise<Uint8Array>[] = []
  for (let index = Math.floor(start / chunkBytes); index <= last; index++) {
    if (rows.call.signal?.aborted) throw aborted(rows.call.signal)
    while (reads.length < READS_IN_FLIGHT && index + reads.length <= last) {
      const read = readChunk(rows, manifest, index + reads.length)
      // The error is thrown when the reader reaches this chunk.
      read.catch(() => undefined)
      reads.push(read)
    }
    const content = await reads.shift()!
    hash?.update(content)
    // Checked before the last bytes, so that a consumer that only counts bytes notices too.
    if (index === last && hash !== undefined && hash.digest('hex') !== sha256)
      throw corrupt(rows, manifest, 'its content does not match its SHA-256')
    const offset = index * chunkBytes
    // A copy, because a store in this process may return its own memory.
    yield new Uint8Array(content.subarray(Math.max(0, start - offset), end - offset))
  }
}

async function readChunk(rows: BlobRows, manifest: Manifest, index: number): Promise<Uint8Array> {
  const { id, key, chunkBytes } = manifest
  const { value } = await rows.context.store.get(rows.chunk(id, index), rows.call)
  const chunk = `the chunk at byte ${index * chunkBytes}`
  if (value !== undefined) {
    if (equalBytes(value.subarray(0, HEADER_BYTES), headerOf(id, index, value)))
      return value.subarray(HEADER_BYTES)
    throw corrupt(rows, manifest, `${chunk} does not match its checksum`)
  }
  if ((await rows.readManifest(key)).manifest?.id === id) throw corrupt(rows, manifest, `${chunk} is missing`)
  throw new DureError(
    'snapshot-expired',
    `${rows.where}: ${JSON.stringify(key)} was replaced, deleted or expired during the read: get it again, or raise the writer's graceMs`,
    { retryable: true },
  )
}

const corrupt = ({ where }: BlobRows, { key }: Manifest, found: string): DureError =>
  new DureError(
    'corrupt',
    `${where}: cannot read ${JSON.stringify(key)}, because ${found}: put it again, or restore a backup`,
  )

/** Like `ReadableStream.from`, which not every runtime has. Nothing is read before the consumer asks for it. */
export const streamOf = (pieces: AsyncGenerator<Uint8Array, void>): ReadableStream<Uint8Array> =>
  new ReadableStream<Uint8Array>(
    {
      async pull(controller) {
        const next = await pieces.next()
        if (next.done) controller.close()
        else controller.enqueue(next.value)
      },
      cancel: async () => void (await pieces.return()),
    },
    { highWaterMark: 0 },
  )
