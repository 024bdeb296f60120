import { text, utf8 } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import type { KeyRange, StoredRow } from '../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import type { Version } from '../../ports/key-value/version.ts'

/** Locks and elections are the same queue, and do not see each other. No keyspace can be called so. */
export type Space = '+lock' | '+election'

/** What a place in a queue says of itself. */
export interface PlaceNote {
  readonly state: 'holds' | 'waits'
  /** How many may hold at a time. All who want the same name say the same. */
  readonly permits: number
  /** The call that it belongs to. Of a lock inside a lock: `outer/inner`. */
  readonly owner: string
  /** For people: which process, and since when, in milliseconds since 1970. */
  readonly by: string
  readonly since: number
}

/** Somebody's place in the queue of a name: one row, on the lease of its process. */
export interface Place extends PlaceNote {
  readonly name: string
  readonly key: Uint8Array
  readonly version: Version
}

/** `+lock 0x00 name 0x00 id`. */
export const waiterKey = (space: Space, name: string, id: string): Uint8Array =>
  utf8(`${space}\0${name}\0${id}`)

export const queueRange = (space: Space, name: string): KeyRange => prefixRange(utf8(`${space}\0${name}\0`))

/** The queues of all names. */
export const spaceRange = (space: Space): KeyRange => prefixRange(utf8(`${space}\0`))

export const encodeNote = (note: PlaceNote): Uint8Array => utf8(JSON.stringify(note))

export function readPlace({ key, value, version }: StoredRow): Place {
  const [, name = ''] = text(key).split('\0')
  try {
    return { ...(JSON.parse(text(value)) as PlaceNote), name, key, version }
  } catch (cause) {
    const message = `the row ${JSON.stringify(text(key))} is no place in a queue: something else wrote it`
    throw new DureError('corrupt', message, { cause })
  }
}

/** Who holds, then who waits, each in the order in which they came. */
export const inOrder = (places: readonly Place[]): Place[] =>
  places.toSorted((left, right) =>
    left.state === right.state ? left.version - right.version : left.state === 'holds' ? -1 : 1,
  )
