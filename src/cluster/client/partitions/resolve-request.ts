import { DureError } from '../../../foundation/errors.ts'
import type { GroupId } from '../../../foundation/ids.ts'
import { limits } from '../../../ports/key-value/limits.ts'
import type { Version } from '../../../ports/key-value/version.ts'
import { intentKey, type LockedKeys, type TransactionRef } from '../../../protocols/partitions/intent.ts'
import { fingerprintOf } from '../../../runtime/node/fingerprint.ts'

/** Keys of one partition that does not decide: each takes two operations in the end. */
export const HELD_MAX = 64
const KEY_BYTES_MAX = limits.keyBytesMax - intentKey(new Uint8Array(0)).length

/**
 * What a client asks a node to do about a transaction over several partitions. The node answers true or false. Each request is safe to
 * repeat. Keys are texts whose characters are bytes.
 */
export type ResolveRequest =
  /** A read has met this intent. True when the key must be read again. */
  | (AtKey & { readonly kind: 'read'; readonly place: TransactionRef; readonly version: Version })
  /** A commit wants the key; `writer` is a transaction that wants to change it. True when the key may be free now. */
  | (AtKey & { readonly kind: 'free'; readonly writer?: TransactionRef })
  /** Gives the transaction up unless it is decided. True when it was committed. */
  | (ByOwner & { readonly kind: 'abort' })
  /** Its client knows that it was committed: does what the record says, and removes the record. */
  | (ByOwner & { readonly kind: 'finish' })
  /** Its client will never decide it: removes its intents. */
  | (ByOwner & { readonly kind: 'drop'; readonly parts: readonly LockedKeys[] })

interface AtKey {
  readonly group: GroupId
  readonly key: string
}

interface ByOwner {
  readonly home: GroupId
  readonly secret: string
}

/** Every reader of a held key sees the id of its transaction. Only its client knows the secret that the id is made from. */
export const transactionIdOf = (secret: string): string => fingerprintOf(secret).slice(0, 32)

/** Throws `invalid` for a text that is no such request. */
export function decodeResolveRequest(json: string): ResolveRequest {
  const found = wellFormed(() => JSON.parse(json) as ResolveRequest, isSettlement)
  if (found !== undefined) return found
  throw new DureError('invalid', 'the request to settle a transaction is malformed: update the client')
}

/** Undefined when what a client sent cannot be decoded, or does not pass the check. */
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
