import { groupId } from '../../../foundation/ids.ts'
import { ByteReader } from '../bytes/byte-reader.ts'
import { readChanges } from './change-batch.ts'
import { readCoalescedHeartbeat } from './coalesced-heartbeat.ts'
import type { Envelope } from './envelope.ts'
import {
  CHANGES,
  COALESCED_HEARTBEAT,
  COALESCED_HEARTBEAT_RESPONSE,
  FORWARDED_REQUEST,
  MESSAGE_FORMAT,
  REQUEST_COMMAND,
  REQUEST_GET_EACH,
  REQUEST_LAST,
  REQUEST_PROBE,
  REQUEST_SEARCH,
  RESPONSE_COMMAND,
  RESPONSE_EACH,
  TIMEOUT_NOW,
  VOTE_REQUEST,
  WATCH,
} from './format.ts'
import { readRaft } from './raft-codec.ts'
import { readForwardedRequest, readRequest } from './request-codec.ts'
import { readResponse } from './response-codec.ts'

/**
 * Calls `handle` for each envelope in order. Their bytes are views of the message, which the receiver owns.
 *
 * ```ts
 * network.onMessage((from, message) => readEnvelopes(message, (envelope) => host.receive(from, envelope)))
 * ```
 *
 * Throws `protocol` with the offset of malformed bytes, after handling the envelopes that precede them.
 */
export function readEnvelopes(message: Uint8Array, handle: (envelope: Envelope) => void): void {
  const reader = new ByteReader(message, 'message')
  const format = reader.byte()
  if (format !== MESSAGE_FORMAT) reader.fail(`expected format ${MESSAGE_FORMAT}, found ${format}`, 1)
  while (!reader.atEnd) handle(readEnvelope(reader))
}

function readEnvelope(reader: ByteReader): Envelope {
  const kind = reader.byte()
  if (kind >= VOTE_REQUEST && kind <= TIMEOUT_NOW) {
    const group = groupId(reader.varint())
    return { type: 'raft', group, message: readRaft(reader, kind) }
  }
  if (kind >= REQUEST_COMMAND && kind <= REQUEST_LAST) return readRequest(reader, kind)
  if (kind === REQUEST_PROBE || kind === REQUEST_GET_EACH || kind === REQUEST_SEARCH)
    return readRequest(reader, kind)
  if (kind >= RESPONSE_COMMAND && kind <= RESPONSE_EACH) return readResponse(reader, kind)
  if (kind === WATCH) {
    const group = groupId(reader.varint())
    return { type: 'watch', group, id: reader.varint(), allowedBytes: reader.varint() }
  }
  if (kind === COALESCED_HEARTBEAT || kind === COALESCED_HEARTBEAT_RESPONSE)
    return readCoalescedHeartbeat(reader, kind)
  if (kind === CHANGES) return readChanges(reader)
  if (kind === FORWARDED_REQUEST) return readForwardedRequest(reader)
  return reader.fail(`expected a kind of envelope, found ${kind}`, 1)
}
