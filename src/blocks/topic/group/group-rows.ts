import { text, utf8 } from '../../../foundation/bytes.ts'
import { checksum } from '../../../foundation/checksum.ts'
import type { EventPlace } from '../../../ports/event-log/event-log.ts'
import type { KeyRange } from '../../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'

/**
 * Keys are hashed to this many slots, which act as virtual partitions: each slot is assigned to one member of the
 * group. This is therefore also the maximum number of active members.
 */
export const SLOTS = 16

export const slotOf = (key: string): number => checksum(utf8(key)) % SLOTS

/**
 * The key layout of a consumer group. Every member rescans the `members` section whenever it changes, so the rows that
 * change with each event are in other sections.
 */
export class GroupRows {
  readonly topic: string
  readonly group: string

  constructor(topic: string, group: string) {
    this.topic = topic
    this.group = group
  }

  /** Names the group in logs and for `onTrouble`. */
  get where(): string {
    return `group ${this.group} of topic ${this.topic}`
  }

  /** A row that is never written. Deleting it tests for write access. */
  get accessProbe(): Uint8Array {
    return this.#key('access')
  }

  /** The rows that every member watches: members, slot owners and replayed dead letters. They share a prefix so that one watch covers them. */
  get membership(): KeyRange {
    return prefixRange(this.#key('members'))
  }

  member(id: string): Uint8Array {
    return this.#key('members', 'member', id)
  }

  owner(slot: number): Uint8Array {
    return this.#key('members', 'owner', twoDigits(slot))
  }

  /**
   * A replayed dead letter that waits to be handled. The rows of a slot sort by offset, which keeps the order of a key.
   */
  replay(slot: number, event: EventPlace): Uint8Array {
    return this.#key('members', 'again', twoDigits(slot), ...offsetParts(event))
  }

  /** The committed offsets of a slot: all of its events before this position are done. */
  position(slot: number): Uint8Array {
    return this.#key('progress', 'position', twoDigits(slot))
  }

  get positions(): KeyRange {
    return prefixRange(this.#key('progress', 'position', ''))
  }

  /** See `Checkpoint`. It is among the progress rows, so that every release deletes it together with the group. */
  checkpoint(slot: number): Uint8Array {
    return this.#key('progress', 'checkpoint', twoDigits(slot))
  }

  get checkpoints(): KeyRange {
    return prefixRange(this.#key('progress', 'checkpoint', ''))
  }

  /** A done row, which marks an event at or after the slot's committed position as done. */
  done(slot: number, event: EventPlace): Uint8Array {
    return this.#key('progress', 'done', twoDigits(slot), ...offsetParts(event))
  }

  doneIn(slot: number): KeyRange {
    return prefixRange(this.#key('progress', 'done', twoDigits(slot), ''))
  }

  get allDone(): KeyRange {
    return prefixRange(this.#key('progress', 'done', ''))
  }

  /** The range of all positions, checkpoints and done rows. */
  get progress(): KeyRange {
    return prefixRange(this.#key('progress', ''))
  }

  /** The attempt counts of a slot's failing events, as stored by its previous owner. */
  failures(slot: number): Uint8Array {
    return this.#key('failures', twoDigits(slot))
  }

  get allFailures(): KeyRange {
    return prefixRange(this.#key('failures', ''))
  }

  /** The row of a dead-lettered event. */
  deadLetter(event: EventPlace): Uint8Array {
    return this.#key('dead', ...offsetParts(event))
  }

  get deadLetters(): KeyRange {
    return prefixRange(this.#key('dead', ''))
  }

  /** An event that was delivered to a remote consumer, or the outcome of that delivery. The row has a TTL. */
  delivery(receipt: string): Uint8Array {
    return this.#key('remote', receipt)
  }

  /** The deliveries whose receipts start with `prefix`. */
  deliveries(prefix = ''): KeyRange {
    return prefixRange(this.delivery(prefix))
  }

  #key(...parts: readonly string[]): Uint8Array {
    return utf8(['+group', this.topic, this.group, ...parts].join('\0'))
  }
}

/** The parts of a key after the name of the group. */
export const partsOf = (key: Uint8Array): readonly string[] => text(key).split('\0').slice(3)

/**
 * Parses the partition and offset from the key of a done row, a dead letter or a replayed event. Returns undefined if
 * the key is malformed.
 */
export function offsetOfKey(key: Uint8Array): EventPlace | undefined {
  const [, partition, offset] = /\0(\d{1,6})\0(\d{15})$/.exec(text(key)) ?? []
  return offset === undefined ? undefined : { partition: Number(partition), offset: Number(offset) }
}

/** Identifies an event within its topic, for use as a key of a `Map` or `Set`. */
export const offsetId = ({ partition, offset }: EventPlace): string => `${partition}.${offset}`

const offsetParts = ({ partition, offset }: EventPlace): readonly string[] => [
  `${partition}`,
  `${offset}`.padStart(15, '0'),
]

const twoDigits = (slot: number): string => `${slot}`.padStart(2, '0')
