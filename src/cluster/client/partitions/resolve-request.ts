import { DureError } from '../../../foundation/errors.ts'
import type { GroupId } from '../../../foundation/ids.ts'
import { limits } from '../../../ports/key-value/limits.ts'
import type { Version } from '../../../ports/key-value/version.ts'
import { intentKey, type LockedKeys, type TransactionRef } from '../../../protocols/partitions/intent.ts'
import { fingerprintOf } from '../../../runtime/node/fingerprint.ts'

/** Maximum keys held in one partition other than the home. Finishing takes two operations per key. */
export const HELD_MAX = 64
const KEY_BYTES_MAX = limits.keyBytesMax - intentKey(new Uint8Array(0)).length

/**
 * A request to a node about a cross-partition transaction. Every request is idempotent and returns a boolean.
 * Keys are strings with one character per byte.
 */
export type ResolveRequest =
  /** A read found this intent. Returns true if the key must be read again. */
  | (AtKey & { readonly kind: 'read'; readonly place: TransactionRef; readonly version: Version })
  /**
   * A commit needs the key; `writer` is the transaction that wants to write it. Returns true if the key may
   * be free now.
   */
  | (AtKey & { readonly kind: 'free'; readonly writer?: TransactionRef })
  /** Aborts the transaction unless it is decided. Returns true if it had committed. */
  | (ByOwner & { readonly kind: 'abort' })
  /** The client knows that the transaction committed: applies its record, then removes the record. */
  | (ByOwner & { readonly kind: 'finish' })
  /** The client will never decide the transaction: removes its intents. */
  | (ByOwner & { readonly kind: 'drop'; readonly parts: readonly LockedKeys[] })

interface AtKey {
  readonly group: GroupId
  readonly key: string
}

interface ByOwner {
  readonly home: GroupId
  readonly secret: string
}

/**
 * Every reader of a held key sees the transaction's id, but only its client knows the secret that the id is
 * derived from.
 */
export const transactionIdOf = (secret: string): string => fingerprintOf(secret).slice(0, 32)

/** Throws `invalid` if the string is not a valid request. */
export function decodeResolveRequest(json: string): ResolveRequest {
  const found = wellFormed(() => JSON.parse(json) as ResolveRequest, isSettlement)
  if (found !== undefined) return found
  throw new DureError('invalid', 'the request to resolve a transaction is malformed: update the client')
}

/** Returns undefined if the client's input cannot be decoded or fails the check. */
export function wellFormed<Value>(decode: () => Value, check: (value: Value) => boolean): Value | undefined {
  try {
    const value = decode()
    return check(value) ? value : undefined
  } catch (error) {
    if (error instanceof SyntaxError || error instanceof TypeError || error instanceof DureError)
      return undefined
    throw error
  }
}

function isSettlement(asked: ResolveRequest): boolean {
  switch (asked.kind) {
    case 'read':
      return isAtKey(asked) && isPlace(asked.place)
    case 'free':
      return isAtKey(asked) && (asked.writer === undefined || isPlace(asked.writer))
    case 'abort':
    case 'finish':
      return isByOwner(asked)
    case 'drop':
      return isByOwner(asked) && areParts(asked.parts)
    default:
      return false
  }
}

export const isPlace = ({ id, home, startedMs }: TransactionRef): boolean =>
  isKey(id) && isGroup(home) && Number.isFinite(startedMs)

export const areParts = (parts: readonly LockedKeys[]): boolean =>
  parts.length <= PARTS_MAX &&
  parts.every(({ group, keys }) => isGroup(group) && keys.length <= HELD_MAX && keys.every(isKey))

const PARTS_MAX = 1_024
const isAtKey = ({ group, key }: AtKey): boolean => isGroup(group) && isKey(key)
const isByOwner = ({ home, secret }: ByOwner): boolean => isGroup(home) && isKey(secret)
const isGroup = (group: GroupId): boolean => Number.isSafeInteger(group) && group >= 0
const isKey = (key: unknown): boolean => typeof key === 'string' && key !== '' && key.length <= KEY_BYTES_MAX
