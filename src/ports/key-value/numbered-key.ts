import { concatBytes, utf8 } from '../../foundation/bytes.ts'

/** Width of the sequence number in a key. It fits every safe integer, so zero-padded keys sort in numeric order. */
export const NUMBER_DIGITS = 16

/**
 * Returns the key of an appended row: `key` followed by the sequence number, zero-padded to 16 digits. A range that
 * starts at this key returns the row containing that number, and all later rows:
 *
 * ```ts
 * for await (const row of store.range({ ...prefixRange(orders), from: numberedKey(orders, 5) })) console.log(numberOfKey(row.key))
 * ```
 */
export const numberedKey = (key: Uint8Array, number: number): Uint8Array =>
  concatBytes([key, utf8(String(number).padStart(NUMBER_DIGITS, '0'))])

/** Returns the sequence number at the end of a key produced by `numberedKey` or by an append. */
export const numberOfKey = (key: Uint8Array): number =>
  Number(Buffer.from(key.buffer, key.byteOffset, key.length).toString('latin1', key.length - NUMBER_DIGITS))
