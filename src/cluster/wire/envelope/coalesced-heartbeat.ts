import { type GroupId, groupId, type LogIndex, logIndex, type Term, term } from '../../../foundation/ids.ts'
import type { ByteReader } from '../bytes/byte-reader.ts'
import type { ByteWriter } from '../bytes/byte-writer.ts'
import { COALESCED_HEARTBEAT, COALESCED_HEARTBEAT_RESPONSE } from './format.ts'

/**
 * An idle (quiescent) partition, whose leader has stopped its Raft heartbeats, and the position at which its log ends.
 */
export interface QuiescentGroup {
  readonly group: GroupId
  readonly term: Term
  readonly index: LogIndex
}

/**
 * One heartbeat between two nodes that stands in for the Raft heartbeats of all their idle (quiescent) partitions.
 */
export type CoalescedHeartbeatEnvelope =
  /**
   * One heartbeat for all idle (quiescent) partitions. `list` is an ID for the current set of idle partitions. The set
   * itself is sent in `quiescent` only until the receiver acknowledges that ID.
   */
  | {
      readonly type: 'coalesced-heartbeat'
      readonly list: number
      readonly quiescent: readonly QuiescentGroup[]
    }
  /**
   * Acknowledges a coalesced heartbeat. `list` is the ID of the set of idle partitions that the receiver knows, or 0.
   */
  | { readonly type: 'coalesced-heartbeat-response'; readonly list: number }

export function writeCoalescedHeartbeat(writer: ByteWriter, envelope: CoalescedHeartbeatEnvelope): void {
  writer.byte(envelope.type === 'coalesced-heartbeat' ? COALESCED_HEARTBEAT : COALESCED_HEARTBEAT_RESPONSE)
  writer.varint(envelope.list)
  if (envelope.type !== 'coalesced-heartbeat') return
  writer.varint(envelope.quiescent.length)
  for (const { group, term, index } of envelope.quiescent)
    for (const number of [group, term, index]) writer.varint(number)
}

export function readCoalescedHeartbeat(reader: ByteReader, kind: number): CoalescedHeartbeatEnvelope {
  const list = reader.varint()
  if (kind === COALESCED_HEARTBEAT_RESPONSE) return { type: 'coalesced-heartbeat-response', list }
  const quiescent = Array.from({ length: reader.count(3) }, () => ({
    group: groupId(reader.varint()),
    term: term(reader.varint()),
    index: logIndex(reader.varint()),
  }))
  return { type: 'coalesced-heartbeat', list, quiescent }
}
