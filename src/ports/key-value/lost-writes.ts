import { utf8 } from '../../foundation/bytes.ts'

/** Writes that a primary had acknowledged alone, and that its successor did not have. */
export interface LostWrites {
  readonly count: number
  /** Whether all are counted: of very many only the newest are known. */
  readonly isComplete: boolean
  /** Some of them; null for a deletion. */
  readonly writes: readonly { readonly key: string; readonly value: string | null }[]
  /** Set when a recovery left the keyspace incomplete: says what is missing. */
  readonly recovery?: string
}

/** Rows that hold them lie under this first part of the key, which no keyspace can be called. */
const SPACE = '+lost\0'

/** Of a keyspace, or of one copy that found out in an epoch. */
export const lostKey = (keyspace: string, epoch?: number, node?: number): Uint8Array =>
  utf8(`${SPACE}${keyspace}\0${epoch === undefined ? '' : `${epoch}.${node}`}`)
