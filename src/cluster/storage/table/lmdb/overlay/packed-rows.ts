/**
 * Consecutive rows in shared memory. The main thread reads them as its newest state while the writer thread stores them
 * in LMDB, so the handover copies nothing.
 *
 * Layout of a row, aligned to four bytes: three words (i32, the machine's byte order), key, value, padding.
 *
 * | word | holds |
 * | --- | --- |
 * | 0 | the bytes allocated to the row, a multiple of four; negative if a later row has superseded it |
 * | 1 | length of the key |
 * | 2 | length of the value; -1 for "removed" |
 */
export interface PackedRows {
  readonly memory: SharedArrayBuffer
  /** The number of used bytes at the start of `memory`. */
  readonly sizeBytes: number
}

export const WORD_BYTES = 4
export const HEADER_WORDS = 3
export const HEADER_BYTES = HEADER_WORDS * WORD_BYTES
export const REMOVED = -1

/** Calls back for each row that was not superseded, oldest first, with views of the shared memory. */
export function unpack(
  { memory, sizeBytes }: PackedRows,
  change: (key: Uint8Array, value: Uint8Array | undefined) => void,
): void {
  const bytes = new Uint8Array(memory)
  const words = new Int32Array(memory)
  for (let at = 0; at < sizeBytes;) {
    const word = at / WORD_BYTES
    const room = words[word]!
    if (room > 0) {
      const keyAt = at + HEADER_BYTES
      const valueAt = keyAt + words[word + 1]!
      const valueBytes = words[word + 2]!
      const value = valueBytes === REMOVED ? undefined : bytes.subarray(valueAt, valueAt + valueBytes)
      change(bytes.subarray(keyAt, valueAt), value)
    }
    at += Math.abs(room)
  }
}
