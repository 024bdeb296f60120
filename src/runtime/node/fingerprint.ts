import { createHash, createHmac } from 'node:crypto'

/** Tells texts apart without telling them: that of a token is what is kept of it. */
export const fingerprintOf = (secret: string): string => createHash('sha256').update(secret).digest('hex')

/** A number from 0 to 2^32 - 1 for a text: always the same, and nobody without the secret can tell which. */
export const keyedHashOf = (secret: string, text: string): number =>
  createHmac('sha256', secret).update(text).digest().readUInt32BE()
