import { randomBytes } from 'node:crypto'

export const MB = 1_000_000

/** Yields random bytes, in a new buffer each time, so that a consumer that retains them uses more memory. */
export function* blobSource(sizeMB: number, isStopped = (): boolean => false): Generator<Uint8Array> {
  const piece = randomBytes(MB)
  for (let i = 0; i < sizeMB && !isStopped(); i++) yield Buffer.from(piece)
}
