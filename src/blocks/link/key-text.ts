import { concatBytes } from '../../foundation/bytes.ts'

/** Converts a key to a string with one character for each byte. Such strings sort as their keys do. */
export const keyToText = (key: Uint8Array): string => Reflect.apply(String.fromCharCode, undefined, key)

export function keyFromText(text: string): Uint8Array {
  const key = new Uint8Array(text.length)
  for (let at = 0; at < text.length; at++) key[at] = text.charCodeAt(at)
  return key
}

/** The smallest key that is greater than `key`. */
export const keyAfter = (key: Uint8Array): Uint8Array => concatBytes([key, Uint8Array.of(0)])
