/**
 * A 32-bit hash that is the same on every machine and in every version, because data placement depends on it.
 *
 * FNV-1a over the UTF-16 code units, followed by the MurmurHash3 finalizer, so that similar IDs get very different
 * hashes.
 */
export function hashText(text: string): number {
  let hash = 0x811c9dc5
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193)
  return mix(hash)
}

/** `hashText` of the bytes in [from, to), without creating a string. Undefined unless they are ASCII. */
export function hashAscii(bytes: Uint8Array, from: number, to: number): number | undefined {
  let hash = 0x811c9dc5
  for (let i = from; i < to; i++) {
    if (bytes[i]! >= 0x80) return undefined
    hash = Math.imul(hash ^ bytes[i]!, 0x01000193)
  }
  return mix(hash)
}

/** The MurmurHash3 finalizer: a bijection in which each input bit affects all output bits. */
export function mix(hash: number): number {
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b)
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35)
  return (hash ^ (hash >>> 16)) >>> 0
}

/**
 * Converts a hash to an exponentially distributed number (a "time") for weighted rendezvous hashing. Each node's time
 * is divided by its weight and the shortest time wins, so nodes win in proportion to their weights.
 *
 * The result is -ln(hash / 2^32). It avoids `Math.log`, whose last digit may differ between JavaScript engines.
 */
export function claimTime(hash: number): number {
  // Write hash / 2^32 as mantissa / 2^(zeros + 1), with a mantissa from 1 to 2.
  const zeros = Math.clz32(hash)
  const mantissa = hash === 0 ? 1 : (hash + 0.5) / ((1 << (31 - zeros)) >>> 0)
  const t = (mantissa - 1) / (mantissa + 1)
  const square = t * t
  const series = 1 + square * (1 / 3 + square * (1 / 5 + square * (1 / 7 + square * (1 / 9 + square / 11))))
  return (zeros + 1) * LN2 - 2 * t * series
}

const LN2 = Math.LN2
