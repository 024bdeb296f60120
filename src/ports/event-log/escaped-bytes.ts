import { equalBytes, text, utf8 } from '../../foundation/bytes.ts'

// Keys and headers are strings in Dure, and bytes in Kafka. These functions convert between the two without loss.

const PREFIX = '\ufffd0x'
const ESCAPED = /^\ufffd0x(?:[0-9a-f]{2})+$/

/** Decodes UTF-8. Other bytes, and a text that could be mistaken for them, become U+FFFD, `0x` and their hexadecimal. */
export function bytesToString(bytes: Uint8Array): string {
  const decoded = text(bytes)
  const isExact =
    !decoded.includes('\ufffd') || (equalBytes(utf8(decoded), bytes) && escapedBytesOf(decoded) === undefined)
  return isExact ? decoded : escapedHex(bytes.toHex())
}

export const escapedHex = (hex: string): string => `${PREFIX}${hex}`

/** Returns the bytes for which `bytesToString` has returned this escape, or undefined for an ordinary string. */
export function escapedBytesOf(string: string): Uint8Array | undefined {
  if (!string.startsWith(PREFIX) || !ESCAPED.test(string)) return undefined
  const bytes = Uint8Array.fromHex(string.slice(PREFIX.length))
  return bytesToString(bytes) === string ? bytes : undefined
}
