import { text, utf8 } from '../../../../foundation/bytes.ts'
import { checksum } from '../../../../foundation/checksum.ts'
import { textKeyOf } from '../../../../ports/event-log/event-key.ts'
import type { EventPlace } from '../../../../ports/event-log/event-log.ts'
import type { KeyRange } from '../../../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../../../ports/key-value/prefix-range.ts'

/**
 * Keys are hashed to this many slots, which act as virtual partitions: each slot is assigned to one member of the
 * group. This is therefore also the maximum number of active members.
 */
export const SLOTS = 16

export const slotOf = (key: string): number => checksum(utf8(textKeyOf(key))) % SLOTS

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

  /**
   * A key in the group's range that never holds a row. Deleting this key tests for write access without changing data.
   */
  get accessProbe(): Uint8Array {
    return this.#key('access')
  }

  /**
   * The key range that every member watches: the members, the owners of the slots (virtual partitions) and the replayed
   * dead letters. These rows share a prefix so that one watch covers them.
   */
  get membership(): KeyRange {
    return prefixRange(this.#key('members'))
  }

  /** The replayed dead letters, which come first in `membership`. */
  get replays(): KeyRange {
    return prefixRange(this.#key('members', 'again'))
  }

  get membershipWithoutReplays(): KeyRange {
    return { ...this.membership, from: this.replays.to! }
  }

  member(id: string): Uint8Array {
    return this.#key('members', 'member', id)
  }

  owner(slot: number): Uint8Array {
    return this.#key('members', 'owner', twoDigits(slot))
  }

  /**
   * The key of a replayed dead letter that waits to be handled. These rows sort by offset within a slot, so events with
   * the same key are replayed in order.
   */
  replay(slot: number, event: EventPlace): Uint8Array {
    return this.#key('members', 'again', twoDigits(slot), ...offsetParts(event))
  }

  /** The key of an operator's request to retry or dead-letter a failing event. It is in `membership`, which the event's owner watches. */
  request(slot: number, event: EventPlace): Uint8Array {
    return this.#key('members', 'request', twoDigits(slot), ...offsetParts(event))
  }

  /**
   * The key of the committed offsets of a slot (virtual partition). All of its events before those offsets are done.
   */
  position(slot: number): Uint8Array {
    return this.#key('progress', 'position', twoDigits(slot))
  }

  get positions(): KeyRange {
    return prefixRange(this.#key('progress', 'position', ''))
  }

  /** The key of a slot's `Checkpoint`. */
  checkpoint(slot: number): Uint8Array {
    return this.#key('progress', 'checkpoint', twoDigits(slot))
  }

  /** The key of a row that exists if the offsets belong to an external log. It holds the topic's id there, once known. */
  get logId(): Uint8Array {
    return this.#key('progress', 'log')
  }

  /** The key of a row that exists if a move has kept the group's offsets although the topic's id has changed. */
  get replaced(): Uint8Array {
    return this.#key('progress', 'replaced')
  }

  /** The key of the leader epochs that an owner of this slot has read; see `stored-marks.ts`. */
  marks(slot: number): Uint8Array {
    return this.#key('progress', 'epochs', twoDigits(slot))
  }

  get allMarks(): KeyRange {
    return prefixRange(this.#key('progress', 'epochs', ''))
  }

  get checkpoints(): KeyRange {
    return prefixRange(this.#key('progress', 'checkpoint', ''))
  }

  /** The key of the row that marks one event as done while the committed offset has not passed it yet. */
  done(slot: number, event: EventPlace): Uint8Array {
    return this.#key('progress', 'done', twoDigits(slot), ...offsetParts(event))
  }

  doneIn(slot: number): KeyRange {
    return prefixRange(this.#key('progress', 'done', twoDigits(slot), ''))
  }

  get allDone(): KeyRange {
    return prefixRange(this.#key('progress', 'done', ''))
  }

  /**
   * The key range of all rows that record which events are done: committed offsets, checkpoints and per-event markers.
   */
  get progress(): KeyRange {
    return prefixRange(this.#key('progress', ''))
  }

  /**
   * The key of a row that is written and deleted with the slot's owner row, but has no lease. If it exists for a slot
   * without an owner, that owner has crashed or lost its lease. It names the owner, until that has recorded its outcomes.
   */
  inUse(slot: number): Uint8Array {
    return this.#key('members', 'used', twoDigits(slot))
  }

  /** The key of a row of the group's `BusyHolders`. */
  blocked(name: string): Uint8Array {
    return this.#key('progress', 'blocked', name)
  }

  /** The key of the row with the attempt counts and the latest error of an event; see `FailedEvent`. */
  failed(event: EventPlace): Uint8Array {
    return this.#key('failed', ...offsetParts(event))
  }

  get allFailed(): KeyRange {
    return prefixRange(this.#key('failed', ''))
  }

  /** The row of a dead-lettered event. */
  deadLetter(event: EventPlace): Uint8Array {
    return this.#key('dead', ...offsetParts(event))
  }

  get deadLetters(): KeyRange {
    return prefixRange(this.#key('dead', ''))
  }

  /**
   * The key of the row that tracks one event's delivery to a remote consumer, and then its outcome. The row has a TTL.
   */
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
 * Parses an event's partition and offset from the key of its done marker, dead letter or replay row. Returns undefined
 * if the key is malformed.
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
