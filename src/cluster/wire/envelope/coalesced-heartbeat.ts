import { type GroupId, groupId, type LogIndex, logIndex, type Term, term } from '../../../foundation/ids.ts'
import type { ByteReader } from '../bytes/byte-reader.ts'
import type { ByteWriter } from '../bytes/byte-writer.ts'
import { BEAT, BEAT_RESPONSE } from './format.ts'

/** A partition whose leader sends no heartbeats, and where its log ends. */
export interface RestingGroup {
  readonly group: GroupId
  readonly term: Term
  readonly index: LogIndex
}

/** Stands for the heartbeats of all resting partitions between two nodes. From protocol version 9 on. */
export type BeatParcel =
  /** `list` names the set of those partitions. `resting` spells it out until the receiver has it, and is empty from then on. */
  | { readonly type: 'beat'; readonly list: number; readonly resting: readonly RestingGroup[] }
  /** The list that the receiver has; 0 when it has none. */
  | { readonly type: 'beat-response'; readonly list: number }

export function writeBeat(writer: ByteWriter, parcel: BeatParcel): void {
  writer.byte(parcel.type === 'beat' ? BEAT : BEAT_RESPONSE)
  writer.varint(parcel.list)
  if (parcel.type !== 'beat') return
  writer.varint(parcel.resting.length)
  for (const { group, term, index } of parcel.resting)
    for (const number of [group, term, index]) writer.varint(number)
}

export function readBeat(reader: ByteReader, kind: number): BeatParcel {
  const list = reader.varint()
  if (kind === BEAT_RESPONSE) return { type: 'beat-response', list }
  const resting = Array.from({ length: reader.count(3) }, () => ({
    group: groupId(reader.varint()),
    term: term(reader.varint()),
    index: logIndex(reader.varint()),
  }))
  return { type: 'beat', list, resting }
}
