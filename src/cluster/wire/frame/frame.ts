import { checksum } from '../../../foundation/checksum.ts'

/**
 * The size of a frame header. A frame is `[u32 payload length][u32 checksum][payload]`, little-endian. The checksum is
 * seeded with the length, so it covers both the length and the payload.
 */
export const HEADER_BYTES = 8

/**
 * The maximum payload size. It holds the largest commit with room to spare, so a larger message is a bug or an attack.
 */
export const PAYLOAD_BYTES_MAX = 8 << 20

/** Mixed into the start of each checksum, so that a stream of zeros is not mistaken for a stream of empty frames. */
const CHECKSUM_SALT = 0x44757265

export function frameChecksum(payload: Uint8Array): number {
  return checksum(payload, (payload.length ^ CHECKSUM_SALT) >>> 0)
}

/** Writes the header for `payload`. Eight byte stores are faster than creating a `DataView` for each chunk. */
export function writeHeader(target: Uint8Array, offset: number, payload: Uint8Array): void {
  const length = payload.length
  const check = frameChecksum(payload)
  target[offset] = length
  target[offset + 1] = length >>> 8
  target[offset + 2] = length >>> 16
  target[offset + 3] = length >>> 24
  target[offset + 4] = check
  target[offset + 5] = check >>> 8
  target[offset + 6] = check >>> 16
  target[offset + 7] = check >>> 24
}

export function readUint32(bytes: Uint8Array, offset: number): number {
  return (
    (bytes[offset]! | (bytes[offset + 1]! << 8) | (bytes[offset + 2]! << 16) | (bytes[offset + 3]! << 24)) >>>
    0
  )
}
