import { checksum } from '../../../foundation/checksum.ts'
import { getSafeInteger, SECTOR_BYTES, setSafeInteger } from './segment.ts'

/**
 * The header of a batch, which is the unit of one write and one sync. It records its own position (segment, offset), so
 * that a misdirected write can be distinguished from a torn one.
 *
 * | at | bytes | |
 * | --- | --- | --- |
 * | 0 | 4 | magic |
 * | 4 | 4 | CRC-32 of everything after it, body included |
 * | 8 | 4 | bytes of the body |
 * | 12 | 4 | salt of the segment |
 * | 16 | 8 | sequence of the segment |
 * | 24 | 8 | sequence of the batch, consecutive across segments |
 * | 32 | 4 | offset in the segment, in sectors |
 * | 36 | 4 | zero |
 */
export const BATCH_HEADER_BYTES = 40

const MAGIC = 0x44755265
const COVERED_FROM = 8

export interface BatchHeader {
  readonly salt: number
  readonly segment: number
  readonly sequence: number
  readonly offsetBytes: number
}

export interface Batch extends BatchHeader {
  readonly body: Uint8Array
  /** Where the next batch begins, if there is one. */
  readonly endBytes: number
}

/** Writes the header of a batch that starts at `at`. Its body of `bodyBytes` follows directly. */
export function writeBatchHeader(
  bytes: Uint8Array,
  view: DataView,
  at: number,
  bodyBytes: number,
  header: BatchHeader,
): void {
  view.setUint32(at, MAGIC)
  view.setUint32(at + 8, bodyBytes)
  view.setUint32(at + 12, header.salt)
  setSafeInteger(view, at + 16, header.segment)
  setSafeInteger(view, at + 24, header.sequence)
  view.setUint32(at + 32, header.offsetBytes / SECTOR_BYTES)
  view.setUint32(at + 36, 0)
  view.setUint32(at + 4, checksum(bytes.subarray(at + COVERED_FROM, at + BATCH_HEADER_BYTES + bodyBytes)))
}

/**
 * Parses the batch at offset `at` and verifies its checksum. Returns undefined if there is no intact batch. The caller
 * must check that the segment, offset and sequence number in its header are the expected ones.
 */
export function readBatch(bytes: Uint8Array, view: DataView, at: number): Batch | undefined {
  if (at + BATCH_HEADER_BYTES > bytes.length || view.getUint32(at) !== MAGIC) return undefined
  const bodyBytes = view.getUint32(at + 8)
  const end = at + BATCH_HEADER_BYTES + bodyBytes
  if (end > bytes.length) return undefined
  if (view.getUint32(at + 4) !== checksum(bytes.subarray(at + COVERED_FROM, end))) return undefined
  return {
    salt: view.getUint32(at + 12),
    segment: getSafeInteger(view, at + 16),
    sequence: getSafeInteger(view, at + 24),
    offsetBytes: view.getUint32(at + 32) * SECTOR_BYTES,
    body: bytes.subarray(at + BATCH_HEADER_BYTES, end),
    endBytes: Math.ceil(end / SECTOR_BYTES) * SECTOR_BYTES,
  }
}

/** The length of the batch at `at` according to its header, unverified. Undefined if no header is there. */
export function batchLength(bytes: Uint8Array, view: DataView, at: number): number | undefined {
  if (at + BATCH_HEADER_BYTES > bytes.length || view.getUint32(at) !== MAGIC) return undefined
  return BATCH_HEADER_BYTES + view.getUint32(at + 8)
}
