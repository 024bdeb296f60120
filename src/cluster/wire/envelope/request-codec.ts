import { unreachable } from '../../../foundation/assert.ts'
import { groupId, logIndex, nodeId } from '../../../foundation/ids.ts'
import type { ByteReader } from '../bytes/byte-reader.ts'
import type { ByteWriter } from '../bytes/byte-writer.ts'
import type {
  Consistency,
  MemberRequest,
  ReadRequirements,
  ReplicaRequest,
  Request,
  RequestEnvelope,
} from './envelope.ts'
import type { CursorPosition } from './feed-position.ts'
import {
  FORWARDED_REQUEST,
  REQUEST_ACKNOWLEDGED_COMMAND,
  REQUEST_BACKUP,
  REQUEST_CHECKSUM_REPORT,
  REQUEST_COMMAND,
  REQUEST_COMMAND_WITH_REQUIREMENTS,
  REQUEST_CURSOR,
  REQUEST_END_RANGE,
  REQUEST_GET,
  REQUEST_GET_EACH,
  REQUEST_GET_MANY,
  REQUEST_GET_WITH_REQUIREMENTS,
  REQUEST_KEYSPACE,
  REQUEST_MEMBER,
  REQUEST_PROBE,
  REQUEST_RANGE,
  REQUEST_REPLICA,
  REQUEST_SEARCH,
  REQUEST_STATUS,
  REQUEST_WATCH,
} from './format.ts'
import { readRows, writeRows } from './rows-codec.ts'

const STRONG = 1
const HAS_END = 2
const REVERSE = 4
const OWN = 8
const TRUNCATES = 16
const LAST_PAGE = 32
const WITH_EXPIRY = 64
const COUNTS = 128
/** Each item's array index is its code on the wire, so the order must never change. */
const MEMBER_CHANGES = ['add', 'announce', 'promote', 'remove', 'admit'] as const
const REPLICA_ACTIONS = [
  'write',
  'read',
  'scan',
  'time',
  'sums',
  'exchange',
  'standing',
  'forget',
  'gossip',
] as const
const KEYSPACE_ACTIONS = ['repair', 'where', 'distribution', 'update', 'resolve', 'snapshot'] as const
const BACKUP_ACTIONS = ['open', 'next', 'keep', 'close'] as const
const LEVELS = ['eventual', 'strong', 'own'] as const

export function writeRequest(writer: ByteWriter, envelope: RequestEnvelope): void {
  const { request, caller } = envelope
  if (caller !== undefined) {
    writer.byte(FORWARDED_REQUEST)
    writer.text(caller.name)
    writer.flag(caller.fingerprint !== undefined)
    if (caller.fingerprint !== undefined) writer.text(caller.fingerprint)
    writer.varint(caller.admittedAt)
  }
  switch (request.kind) {
    case 'command':
      if (request.requirements === undefined) {
        writeHead(writer, request.acknowledge ? REQUEST_ACKNOWLEDGED_COMMAND : REQUEST_COMMAND, envelope)
        if (request.acknowledge) writer.varint(request.acknowledge)
      } else {
        const { after, replaces } = request.requirements
        writeHead(writer, REQUEST_COMMAND_WITH_REQUIREMENTS, envelope)
        writer.varint(request.acknowledge ?? 0)
        writer.varint(after)
        writer.flag(replaces !== undefined)
        if (replaces !== undefined) writer.text(replaces)
      }
      writer.bytes(request.command)
      return
    case 'get':
      writeHead(writer, request.requirements ? REQUEST_GET_WITH_REQUIREMENTS : REQUEST_GET, envelope)
      if (request.requirements) writeRequirements(writer, request.requirements)
      writer.byte(LEVELS.indexOf(request.consistency))
      writer.bytes(request.key)
      return
    case 'range':
      writeHead(writer, request.search === undefined ? REQUEST_RANGE : REQUEST_SEARCH, envelope)
      writer.byte(
        (request.consistency === 'strong' ? STRONG : request.consistency === 'own' ? OWN : 0) |
          (request.to === undefined ? 0 : HAS_END) |
          (request.reverse ? REVERSE : 0) |
          (request.valueBytesMax === undefined ? 0 : TRUNCATES) |
          (request.isLastPage ? LAST_PAGE : 0) |
          (request.withExpiry ? WITH_EXPIRY : 0) |
          (request.count === undefined ? 0 : COUNTS),
      )
      writer.bytes(request.from)
      if (request.to !== undefined) writer.bytes(request.to)
      writer.varint(request.limit)
      writer.varint(request.snapshot)
      if (request.valueBytesMax !== undefined) writer.varint(request.valueBytesMax)
      if (request.count !== undefined) writer.text(request.count)
      if (request.search !== undefined) writer.text(request.search)
      return
    case 'get-many':
      writeHead(writer, REQUEST_GET_MANY, envelope)
      writer.byte(LEVELS.indexOf(request.consistency))
      writer.varint(request.snapshot)
      writer.varint(request.keys.length)
      for (const key of request.keys) writer.bytes(key)
      return
    case 'get-each':
      writeHead(writer, REQUEST_GET_EACH, envelope)
      writer.byte(LEVELS.indexOf(request.consistency))
      writer.varint(request.keys.length)
      for (const key of request.keys) writer.bytes(key)
      writer.flag(request.requirements !== undefined)
      for (const requirements of request.requirements ?? []) writeRequirements(writer, requirements)
      return
    case 'probe':
      writeHead(writer, REQUEST_PROBE, envelope)
      return
    case 'end-range':
      writeHead(writer, REQUEST_END_RANGE, envelope)
      writer.varint(request.snapshot)
      return
    case 'status':
      writeHead(writer, REQUEST_STATUS, envelope)
      return
    case 'cursor':
      writeHead(writer, REQUEST_CURSOR, envelope)
      return
    case 'watch':
      writeHead(writer, REQUEST_WATCH, envelope)
      writer.bytes(request.from)
      writer.flag(request.to !== undefined)
      if (request.to !== undefined) writer.bytes(request.to)
      writePosition(writer, request.after)
      writer.varint(request.windowBytes)
      return
    case 'member':
      writeHead(writer, REQUEST_MEMBER, envelope)
      writer.byte(MEMBER_CHANGES.indexOf(request.change))
      writer.varint(request.node)
      writer.text(request.peerAddress)
      writer.text(request.httpAddress)
      writer.flag(request.force)
      if (request.change === 'admit') writer.text(request.directoryId ?? '')
      return
    case 'checksum-report':
      writeHead(writer, REQUEST_CHECKSUM_REPORT, envelope)
      writer.varint(request.node)
      writer.varint(request.index)
      writer.varint(request.sum)
      return
    case 'keyspace':
      writeHead(writer, REQUEST_KEYSPACE, envelope)
      writer.byte(KEYSPACE_ACTIONS.indexOf(request.action))
      writer.text(request.name)
      writer.text(request.key)
      writer.text(request.changes)
      return
    case 'replica':
      writeHead(writer, REQUEST_REPLICA, envelope)
      writer.byte(REPLICA_ACTIONS.indexOf(request.action))
      writeRows(writer, request.rows)
      writer.bytes(request.from)
      writer.flag(request.to !== undefined)
      if (request.to !== undefined) writer.bytes(request.to)
      writer.flag(request.isReverse)
      writer.varint(request.limit)
      return
    case 'backup':
      writeHead(writer, REQUEST_BACKUP, envelope)
      writer.byte(BACKUP_ACTIONS.indexOf(request.action))
      writer.varint(request.snapshot)
      return
    default:
      unreachable(request)
  }
}

/** Decodes the rest of a request, after its kind. */
export function readRequest(reader: ByteReader, kind: number): RequestEnvelope {
  const id = reader.varint()
  const group = groupId(reader.varint())
  const timeoutMs = reader.varint()
  const hops = reader.varint()
  const request = readRequestBody(reader, kind)
  return hops <= 1
    ? { type: 'request', id, group, timeoutMs, hops, request }
    : { type: 'request', id, group, timeoutMs, hops: 1, clientFormat: hops - 1, request }
}

/** Decodes the rest of a request, after the kind `FORWARDED_REQUEST`. */
export function readForwardedRequest(reader: ByteReader): RequestEnvelope {
  const name = reader.text()
  const caller = { name, ...(reader.flag() && { fingerprint: reader.text() }), admittedAt: reader.varint() }
  return { ...readRequest(reader, reader.byte()), caller }
}

function readRequestBody(reader: ByteReader, kind: number): Request {
  switch (kind) {
    case REQUEST_COMMAND:
      return { kind: 'command', command: reader.bytes() }
    case REQUEST_ACKNOWLEDGED_COMMAND: {
      const acknowledge = reader.varint()
      const command = reader.bytes()
      return acknowledge === 0 ? { kind: 'command', command } : { kind: 'command', acknowledge, command }
    }
    case REQUEST_COMMAND_WITH_REQUIREMENTS: {
      const acknowledge = reader.varint()
      const requirements = { after: reader.varint(), replaces: reader.flag() ? reader.text() : undefined }
      return {
        kind: 'command',
        ...(acknowledge > 0 && { acknowledge }),
        requirements,
        command: reader.bytes(),
      }
    }
    case REQUEST_GET_WITH_REQUIREMENTS: {
      const requirements = readRequirements(reader)
      return { kind: 'get', requirements, consistency: readLevel(reader), key: reader.bytes() }
    }
    case REQUEST_GET: {
      const consistency = readLevel(reader)
      return { kind: 'get', key: reader.bytes(), consistency }
    }
    case REQUEST_RANGE:
    case REQUEST_SEARCH: {
      const flags = reader.byte()
      if ((flags & (STRONG | OWN)) === (STRONG | OWN)) {
        reader.fail(`expected the flags and level of a range, found ${flags}`, 1)
      }
      return {
        kind: 'range',
        from: reader.bytes(),
        to: (flags & HAS_END) !== 0 ? reader.bytes() : undefined,
        limit: reader.varint(),
        consistency: (flags & STRONG) !== 0 ? 'strong' : (flags & OWN) !== 0 ? 'own' : 'eventual',
        snapshot: reader.varint(),
        ...((flags & REVERSE) !== 0 && { reverse: true }),
        ...((flags & TRUNCATES) !== 0 && { valueBytesMax: reader.varint() }),
        ...((flags & LAST_PAGE) !== 0 && { isLastPage: true }),
        ...((flags & WITH_EXPIRY) !== 0 && { withExpiry: true }),
        ...((flags & COUNTS) !== 0 && { count: reader.text() }),
        ...(kind === REQUEST_SEARCH && { search: reader.text() }),
      }
    }
    case REQUEST_GET_MANY: {
      const consistency = readLevel(reader)
      const snapshot = reader.varint()
      return { kind: 'get-many', keys: readKeys(reader), consistency, snapshot }
    }
    case REQUEST_GET_EACH: {
      const request = { kind: 'get-each', consistency: readLevel(reader), keys: readKeys(reader) } as const
      if (!reader.flag()) return request
      return { ...request, requirements: request.keys.map(() => readRequirements(reader)) }
    }
    case REQUEST_PROBE:
      return { kind: 'probe' }
    case REQUEST_END_RANGE:
      return { kind: 'end-range', snapshot: reader.varint() }
    case REQUEST_STATUS:
      return { kind: 'status' }
    case REQUEST_CURSOR:
      return { kind: 'cursor' }
    case REQUEST_WATCH:
      return {
        kind: 'watch',
        from: reader.bytes(),
        to: reader.flag() ? reader.bytes() : undefined,
        after: readPosition(reader),
        windowBytes: reader.varint(),
      }
    case REQUEST_MEMBER:
      return readMember(reader)
    case REQUEST_CHECKSUM_REPORT:
      return {
        kind: 'checksum-report',
        node: nodeId(reader.varint()),
        index: logIndex(reader.varint()),
        sum: reader.varint(),
      }
    case REQUEST_REPLICA:
      return readReplicaRequest(reader)
    case REQUEST_KEYSPACE: {
      const number = reader.byte()
      const action = KEYSPACE_ACTIONS[number]
      if (action === undefined) return reader.fail(`expected a keyspace action, found ${number}`, 1)
      return {
        kind: 'keyspace',
        action,
        name: reader.text(),
        key: reader.text(),
        changes: reader.text(),
      }
    }
    case REQUEST_BACKUP: {
      const number = reader.byte()
      const action = BACKUP_ACTIONS[number]
      if (action === undefined) return reader.fail(`expected a backup action, found ${number}`, 1)
      return { kind: 'backup', action, snapshot: reader.varint() }
    }
    default:
      return reader.fail(`expected a kind of request, found ${kind}`)
  }
}

function readKeys(reader: ByteReader): Uint8Array[] {
  const keys: Uint8Array[] = []
  for (let left = reader.count(1); left > 0; left--) keys.push(reader.bytes())
  return keys
}

function writeRequirements(writer: ByteWriter, { isCausal, after, read }: ReadRequirements): void {
  writer.flag(isCausal)
  writer.varint(after)
  writer.varint(read)
}

function readRequirements(reader: ByteReader): ReadRequirements {
  return { isCausal: reader.flag(), after: reader.varint(), read: reader.varint() }
}

function readLevel(reader: ByteReader): Consistency {
  const number = reader.byte()
  return LEVELS[number] ?? reader.fail(`expected a consistency level, found ${number}`, 1)
}

function readReplicaRequest(reader: ByteReader): ReplicaRequest {
  const number = reader.byte()
  const action = REPLICA_ACTIONS[number]
  if (action === undefined) return reader.fail(`expected a replica action, found ${number}`, 1)
  return {
    kind: 'replica',
    action,
    rows: readRows(reader),
    from: reader.bytes(),
    to: reader.flag() ? reader.bytes() : undefined,
    isReverse: reader.flag(),
    limit: reader.varint(),
  }
}

function readMember(reader: ByteReader): MemberRequest {
  const number = reader.byte()
  const change = MEMBER_CHANGES[number]
  if (change === undefined) return reader.fail(`expected a kind of membership change, found ${number}`, 1)
  return {
    kind: 'member',
    change,
    node: nodeId(reader.varint()),
    peerAddress: reader.text(),
    httpAddress: reader.text(),
    force: reader.flag(),
    ...(change === 'admit' && { directoryId: reader.text() }),
  }
}

function writeHead(writer: ByteWriter, kind: number, envelope: RequestEnvelope): void {
  writer.byte(kind)
  writer.varint(envelope.id)
  writer.varint(envelope.group)
  // The remaining time may be fractional or negative, and is sent as whole milliseconds.
  writer.varint(Math.max(Math.ceil(envelope.timeoutMs), 0))
  // The two share a number, which a node of protocol version 13 only compares with 0. So a follower can name the
  // client's format even if it lags too much to know the cluster's version.
  writer.varint(envelope.hops + (envelope.clientFormat ?? 0))
}

export function writePosition(writer: ByteWriter, position: CursorPosition): void {
  writer.varint(position.history)
  writer.varint(position.index)
  writer.varint(position.ordinal)
}

export function readPosition(reader: ByteReader): CursorPosition {
  return { history: reader.varint(), index: logIndex(reader.varint()), ordinal: reader.varint() }
}
