import { createHash } from 'node:crypto'
import { described } from '../../../foundation/text/described.ts'
import { limits, refuseArgument } from '../../../ports/key-value/limits.ts'

/** The maximum length of every kind of key that a job can have. It is that of a file path on Linux. */
export const KEY_CHARACTERS_MAX = 4_096

/** Validates a key that becomes part of a row's key: an id, or an idempotency, unique or debounce key. */
export function checkKey(key: string, what: string): string {
  const isKey = typeof key === 'string' && key !== '' && !key.includes('\0') && key.isWellFormed()
  if (isKey && key.length <= KEY_CHARACTERS_MAX) return key
  return refuseArgument(
    `${what} is ${described(key)}`,
    `use a string of 1 to ${KEY_CHARACTERS_MAX} characters (convert a number with String(…))`,
  )
}

/** Returns the form in which a key is stored: the key itself, or its hash if it is too long for a row's key. */
export const storedKey = (key: string, charactersMax: number = limits.idempotencyKeyCharactersMax): string =>
  key.length <= charactersMax ? key : `sha256:${createHash('sha256').update(key).digest('hex')}`
