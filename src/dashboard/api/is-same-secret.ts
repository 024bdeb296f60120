import { hash, timingSafeEqual } from 'node:crypto'

/** Compares in constant time. Comparing the digests also hides the length of the secret. */
export const isSameSecret = (given: string, secret: string): boolean =>
  timingSafeEqual(hash('sha256', given, 'buffer'), hash('sha256', secret, 'buffer'))
