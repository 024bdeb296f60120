import { crc32 } from 'node:zlib'

/** For inputs up to this size, computing the CRC with a table in JavaScript is faster than calling into native zlib. */
const LOOP_BYTES_MAX = 32

const table = new Int32Array(256).map((_, byte) => {
  let remainder = byte
  for (let bit = 0; bit < 8; bit++)
    remainder = remainder & 1 ? (remainder >>> 1) ^ 0xedb88320 : remainder >>> 1
  return remainder
})

/**
 * CRC-32 (ISO-HDLC, as in gzip), unsigned. `seed` continues a checksum, or binds it to a position, so that a record
 * read from the wrong position fails its check.
 *
 * `node:zlib` is imported here because its function is pure and runs at memory speed.
 */
export function checksum(bytes: Uint8Array, seed = 0): number {
  if (bytes.length > LOOP_BYTES_MAX) return crc32(bytes, seed)
  let remainder = ~seed
  for (let i = 0; i < bytes.length; i++)
    remainder = table[(remainder ^ bytes[i]!) & 0xff]! ^ (remainder >>> 8)
  return ~remainder >>> 0
}
