import { md5 } from '@noble/hashes/legacy.js'
import { bytesToHex } from '@noble/hashes/utils.js'

const encoder = new TextEncoder()
/** The ring's figure hashes the same 10,000 keys three times at each step of its slider. */
const digests = new Map<string, string>()

/** The digest in hexadecimal, as `node:crypto` computes it. Web Crypto is asynchronous, and has no MD5. */
export function hash(algorithm: string, text: string): string {
  if (algorithm !== 'md5') throw new Error(`the figures can compute only md5; got ${algorithm}`)
  if (!digests.has(text)) digests.set(text, bytesToHex(md5(encoder.encode(text))))
  return digests.get(text)!
}
