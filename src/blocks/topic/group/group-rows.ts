import { text, utf8 } from '../../../foundation/bytes.ts'
import { checksum } from '../../../foundation/checksum.ts'
import type { EventPlace } from '../../../ports/event-log/event-log.ts'
import type { KeyRange } from '../../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'

/** Keys are divided among so many slots, and slots among the members of a group. So a group has at most so many members that work. */
export const SLOTS = 16

export const slotOf = (key: string): number => checksum(utf8(key)) % SLOTS

/**
 * Where the rows of a group are. Members look at one part of them whenever something changes there, so what changes with every event has a part
 * of its own.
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

  /** Members, who has which slot, and events that are to be handled again. */
  get membership(): KeyRange {
    return prefixRange(this.#key('members'))
  }

  member(id: string): Uint8Array {
    return this.#key('members', 'member', id)
  }

  owner(slot: number): Uint8Array {
    return this.#key('members', 'owner', twoDigits(slot))
  }

  /** An event that somebody wants to be handled once more. Those of a key are in their order. */
  replay(slot: number, event: EventPlace): Uint8Array {
    return this.#key('members', 'again', twoDigits(slot), ...offsetParts(event))
  }

  /** Up to where the events of a slot are done. */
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

  /** An event after that position that is done as well. */
  done(slot: number, event: EventPlace): Uint8Array {
    return this.#key('progress', 'done', twoDigits(slot), ...offsetParts(event))
  }

  doneIn(slot: number): KeyRange {
    return prefixRange(this.#key('progress', 'done', twoDigits(slot), ''))
  }

  get allDone(): KeyRange {
    return prefixRange(this.#key('progress', 'done', ''))
  }

  /** All positions, and all events after them that are done. */
  get progress(): KeyRange {
    return prefixRange(this.#key('progress', ''))
  }

  /** The tries of the events of a slot, as its last owner left them. */
  failures(slot: number): Uint8Array {
    return this.#key('failures', twoDigits(slot))
  }

  get allFailures(): KeyRange {
    return prefixRange(this.#key('failures', ''))
  }

  /** An event that was given up. */
  deadLetter(event: EventPlace): Uint8Array {
    return this.#key('dead', ...offsetParts(event))
  }

  get deadLetters(): KeyRange {
    return prefixRange(this.#key('dead', ''))
  }

  #key(...parts: readonly string[]): Uint8Array {
    return utf8(['+group', this.topic, this.group, ...parts].join('\0'))
  }
}

/** The parts of a key after the name of the group. */
export const partsOf = (key: Uint8Array): readonly string[] => text(key).split('\0').slice(3)

/** The event that a done row, a dead letter or a replayed event is about; undefined for a malformed key. */
export function offsetOfKey(key: Uint8Array): EventPlace | undefined {
  const [, partition, offset] = /\0(\d{1,6})\0(\d{15})$/.exec(text(key)) ?? []
  return offset === undefined ? undefined : { partition: Number(partition), offset: Number(offset) }
}

const offsetParts = ({ partition, offset }: EventPlace): readonly string[] => [
  `${partition}`,
  `${offset}`.padStart(15, '0'),
]

const twoDigits = (slot: number): string => `${slot}`.padStart(2, '0')
