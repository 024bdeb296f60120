import { checksum } from '../../foundation/checksum.ts'
import type { ByteSlab } from './byte-slab.ts'

/** A record of a buffer's content: a copy if it is small, otherwise a checksum, or a marker if it is all zeros. */
export type BytesFingerprint = Uint8Array | number | 'zeros'

const COPIED_BYTES_MAX = 4_096
const zeros = new Uint8Array(COPIED_BYTES_MAX)

/**
 * Records a buffer's content, to detect later whether it was modified. A small buffer is copied, because comparing it
 * with the copy is faster than computing two checksums.
 */
export function fingerprintBytes(bytes: Uint8Array, slab: ByteSlab): BytesFingerprint {
  if (bytes.length <= COPIED_BYTES_MAX) return slab.copy(bytes)
  return isZeros(bytes) ? 'zeros' : checksum(bytes)
}

export function matchesFingerprint(bytes: Uint8Array, remembered: BytesFingerprint): boolean {
  if (remembered === 'zeros') return isZeros(bytes)
  if (typeof remembered === 'number') return checksum(bytes) === remembered
  return Buffer.compare(bytes, remembered) === 0
}

export function isZeros(bytes: Uint8Array): boolean {
  for (let at = 0; at < bytes.length; at += COPIED_BYTES_MAX) {
    if (bytes[at] !== 0) return false
    const piece = bytes.subarray(at, at + COPIED_BYTES_MAX)
    const expected = piece.length === COPIED_BYTES_MAX ? zeros : zeros.subarray(0, piece.length)
    if (Buffer.compare(piece, expected) !== 0) return false
  }
  return true
}
