import { text, textAfter, utf8 } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import type { PrimarySettings } from './primary-settings.ts'

/**
 * How a keyspace without a leader is kept. A keyspace has settings only if it was made with some; every other one is kept by the
 * whole cluster with a leader.
 */
export interface KeyspaceSettings {
  readonly copy: 'quorum'
  /** Nodes that keep each key. */
  readonly copies: number
  /** Nodes that have a write on their disks before it is acknowledged. */
  readonly write: number
  /** Nodes that answer a read. */
  readonly read: number
  /** What becomes of two writes that did not know of each other: one stays, both stay until somebody settles it, or they merge. */
  readonly conflicts: 'newest' | 'siblings' | 'merge'
  /** Of values that merge. */
  readonly type?: ValueType
}

export type ValueType = 'counter' | 'set'

/** Ends the refusal of an update in any other kind of keyspace. */
export const UPDATE_ADVICE = 'update, add and take are for keyspaces created with type counter or set'

/** Rows of the store that hold settings lie under this first part of the key, which no keyspace can be called. */
const SPACE = '+keyspace\0'

export const settingsKey = (keyspace: string): Uint8Array => utf8(SPACE + keyspace)

/** The keyspace whose settings a row holds; undefined for any other row. */
export function keyspaceOfSettings(key: Uint8Array): string | undefined {
  return textAfter(SPACE, key)
}

export const encodeSettings = (settings: KeyspaceSettings | PrimarySettings): Uint8Array =>
  utf8(JSON.stringify(settings))

/** Undefined for bytes that are no settings. */
export function decodeSettings(bytes: Uint8Array): KeyspaceSettings | undefined {
  try {
    const found = JSON.parse(text(bytes)) as KeyspaceSettings
    checkSettings(found)
    return found
  } catch {
    return undefined
  }
}

/** Throws `invalid` for settings that no cluster can keep. */
export function checkSettings({ copy, copies, write, read, conflicts, type }: KeyspaceSettings): void {
  if (copy !== 'quorum') refuse(`copy is ${JSON.stringify(copy)}`, 'give quorum')
  if (!['newest', 'siblings', 'merge'].includes(conflicts)) {
    refuse(`conflicts is ${JSON.stringify(conflicts)}`, 'give newest, siblings or merge')
  }
  const isTyped = type === 'counter' || type === 'set'
  if (isTyped !== (conflicts === 'merge') || (!isTyped && type !== undefined)) {
    refuse(
      `conflicts is ${conflicts}, and type is ${JSON.stringify(type)}`,
      'values that merge are of type counter or set',
    )
  }
  if (!isWithin(copies, COPIES_MAX)) refuse(`copies is ${copies}`, `give a number from 1 to ${COPIES_MAX}`)
  for (const [name, answers] of Object.entries({ write, read })) {
    if (isWithin(answers, copies)) continue
    refuse(`${name} is ${answers}, and there are ${copies} copies`, `give a number from 1 to ${copies}`)
  }
}

const COPIES_MAX = 7

const isWithin = (value: number, most: number): boolean =>
  Number.isInteger(value) && value >= 1 && value <= most

function refuse(found: string, advice: string): never {
  throw new DureError('invalid', `${found}: ${advice}`)
}

/**
 * Whether other nodes take the place of those that keep a key and do not answer. Not where a read must meet the newest write: there could be
 * another one on the other side of a cut, and only one of them stays.
 */
export const usesSloppyQuorum = (settings: KeyspaceSettings): boolean =>
  settings.conflicts !== 'newest' || !quorumsOverlap(settings)

/** Whether every read meets a node that has the newest acknowledged write. */
export const quorumsOverlap = ({ copies, write, read }: KeyspaceSettings): boolean => read + write > copies

/** Whether every read and write meets every earlier one. Then no reader sees an effect without its cause. */
export const isCausal = ({ copies, write, read, conflicts }: KeyspaceSettings): boolean =>
  conflicts === 'newest' && 2 * Math.min(write, read) > copies
