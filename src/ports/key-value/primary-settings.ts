import { text, textAfter, utf8 } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'

/** How a keyspace is kept whose writes go to one node, and from there to the others. */
export interface PrimarySettings {
  readonly copy: 'primary'
  /** Nodes that keep all of it. */
  readonly copies: number
  /** Nodes that have a write on their disks when it is acknowledged, the primary included; or all that keep up. */
  readonly acknowledge: Acknowledge
}

export type Acknowledge = number | 'all'

/** Where a keyspace with a primary lies now: a row of the store, which every node follows. */
export interface PrimaryPlacement {
  /** Names the cluster that has the copies: a restored one begins anew. */
  readonly history: number
  /** Names its log on the nodes that keep it; never used again. */
  readonly group: number
  /** Grows with each primary. What an earlier one does is refused. */
  readonly epoch: number
  /** 0 before there was one. */
  readonly primary: number
  /** All nodes that keep it. */
  readonly copies: readonly number[]
  /** Those that count: any of them can become the primary. */
  readonly inStep: readonly number[]
  /**
   * Where epochs began: after the entry `index`, which is of epoch `after`. Noted where writes are acknowledged by the primary alone, so
   * that others can tell what it did not have.
   */
  readonly beginnings: readonly { readonly epoch: number; readonly index: number; readonly after: number }[]
  /** The group is meant to start empty. Earlier releases do not set this, and may have left the keyspace's keys in an older group. */
  readonly hasNoPredecessor?: true
}

export const COPIES_MAX = 7
/** Rows that hold places lie under this first part of the key, which no keyspace can be called. */
const SPACE = '+primary\0'

export const placementKey = (keyspace: string): Uint8Array => utf8(SPACE + keyspace)

/** The keyspace whose place a row holds; undefined for any other row. */
export function keyspaceOfPlacement(key: Uint8Array): string | undefined {
  return textAfter(SPACE, key)
}

export const encodePlacement = (place: PrimaryPlacement): Uint8Array => utf8(JSON.stringify(place))

export const decodePlacement = (bytes: Uint8Array): PrimaryPlacement =>
  JSON.parse(text(bytes)) as PrimaryPlacement

/** Undefined for bytes that are no settings of such a keyspace. */
export function decodePrimarySettings(bytes: Uint8Array): PrimarySettings | undefined {
  try {
    const found = JSON.parse(text(bytes)) as PrimarySettings
    if (found.copy !== 'primary') return undefined
    checkPrimarySettings(found)
    return found
  } catch {
    return undefined
  }
}

/** Throws `invalid` for settings that no cluster can keep. */
export function checkPrimarySettings({ copies, acknowledge }: PrimarySettings): void {
  if (!isWithin(copies, COPIES_MAX)) {
    throw new DureError('invalid', `copies is ${copies}: give a number from 1 to ${COPIES_MAX}`)
  }
  if (acknowledge === 'all' || isWithin(acknowledge, copies)) return
  throw new DureError(
    'invalid',
    `acknowledge is ${acknowledge}, and there are ${copies} copies: give a number from 1 to ${copies}, or all`,
  )
}

const isWithin = (value: number, most: number): boolean =>
  Number.isInteger(value) && value >= 1 && value <= most

/** Whether an acknowledged write can be lost with the primary. */
export const isLossy = ({ acknowledge, copies }: PrimarySettings): boolean => acknowledge === 1 && copies > 1
