import { utf8 } from '../../foundation/bytes.ts'

/** Writes that a primary acknowledged before replicating them, and that were lost in a failover. */
export interface LostWrites {
  readonly count: number
  /** Whether `count` includes every lost write. If there were very many, only the newest are known. */
  readonly isComplete: boolean
  /** A sample of the lost writes. A null value is a deletion. */
  readonly writes: readonly { readonly key: string; readonly value: string | null }[]
  /** Describes what is missing, if a recovery left the keyspace incomplete. */
  readonly recovery?: string
}

/** Key prefix of the lost-write records. It is not a valid keyspace name. */
const SPACE = '+lost\0'

/**
 * Returns the key of the record that `node` wrote in `epoch`, or without an epoch the prefix of all records of the
 * keyspace.
 */
export const lostKey = (keyspace: string, epoch?: number, node?: number): Uint8Array =>
  utf8(`${SPACE}${keyspace}\0${epoch === undefined ? '' : `${epoch}.${node}`}`)
