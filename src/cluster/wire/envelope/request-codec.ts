import { unreachable } from '../../../foundation/assert.ts'
import { groupId, logIndex, nodeId } from '../../../foundation/ids.ts'
import type { ByteReader } from '../bytes/byte-reader.ts'
import type { ByteWriter } from '../bytes/byte-writer.ts'
import type {
  ChangePlace,
  Consistency,
  CopiesRequest,
  MemberRequest,
  Request,
  RequestParcel,
} from './envelope.ts'
import {
  PASSED_REQUEST,
  REQUEST_ACKNOWLEDGED_COMMAND,
  REQUEST_BACKUP,
  REQUEST_COMMAND,
  REQUEST_COPIES,
  REQUEST_COPY,
  REQUEST_CURSOR,
  REQUEST_DEMANDING_COMMAND,
  REQUEST_DEMANDING_GET,
  REQUEST_END_RANGE,
  REQUEST_GET,
  REQUEST_GET_MANY,
  REQUEST_KEYSPACE,
  REQUEST_MEMBER,
  REQUEST_RANGE,
  REQUEST_STATUS,
  REQUEST_WATCH,
} from './format.ts'
import { readRows, writeRows } from './rows-codec.ts'

const STRONG = 1
const HAS_END = 2
const REVERSE = 4
const OWN = 8
/** Never reordered. */
const MEMBER_CHANGES = ['add', 'announce', 'promote', 'remove'] as const
const COPIES_ASKS = [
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
const KEYSPACE_ASKS = ['repair', 'where', 'distribution', 'update', 'settle', 'moment'] as const
const BACKUP_ASKS = ['open', 'next', 'keep', 'close'] as const
const LEVELS = ['eventual', 'strong', 'own'] as const

export function writeRequest(writer: ByteWriter, parcel: RequestParcel): void {
  const { request, caller } = parcel
  if (caller !== undefined) {
    writer.byte(PASSED_REQUEST)
    writer.text(caller.name)
    writer.flag(caller.fingerprint !== undefined)
    if (caller.fingerprint !== undefined) writer.text(caller.fingerprint)
    writer.varint(caller.admittedAt)
  }
  switch (request.kind) {
    case 'command':
      if (request.demands === undefined) {
        writeHead(writer, request.acknowledge ? REQUEST_ACKNOWLEDGED_COMMAND : REQUEST_COMMAND, parcel)
        if (request.acknowledge) writer.varint(request.acknowledge)
      } else {
        const { after, replaces } = request.demands
        writeHead(writer, REQUEST_DEMANDING_COMMAND, parcel)
        writer.varint(request.acknowledge ?? 0)
        writer.varint(after)
        writer.flag(replaces !== undefined)
        if (replaces !== undefined) writer.text(replaces)
      }
      writer.bytes(request.command)
      return
    case 'get':
      writeHead(writer, request.demands ? REQUEST_DEMANDING_GET : REQUEST_GET, parcel)
      if (request.demands) {
        writer.flag(request.demands.isCausal)
        writer.varint(request.demands.after)
        writer.varint(request.demands.read)
      }
      writer.byte(LEVELS.indexOf(request.consistency))
      writer.bytes(request.key)
      return
    case 'range':
      writeHead(writer, REQUEST_RANGE, parcel)
      writer.byte(
        (request.consistency === 'strong' ? STRONG : request.consistency === 'own' ? OWN : 0) |
          (request.to === undefined ? 0 : HAS_END) |
          (request.reverse ? REVERSE : 0),
      )
      writer.bytes(request.from)
      if (request.to !== undefined) writer.bytes(request.to)
      writer.varint(request.limit)
      writer.varint(request.snapshot)
      return
    case 'get-many':
      writeHead(writer, REQUEST_GET_MANY, parcel)
      writer.byte(LEVELS.indexOf(request.consistency))
      writer.varint(request.snapshot)
      writer.varint(request.keys.length)
      for (const key of request.keys) writer.bytes(key)
      return
    case 'end-range':
      writeHead(writer, REQUEST_END_RANGE, parcel)
      writer.varint(request.snapshot)
      return
    case 'status':
      writeHead(writer, REQUEST_STATUS, parcel)
      return
    case 'cursor':
      writeHead(writer, REQUEST_CURSOR, parcel)
      return
    case 'watch':
      writeHead(writer, REQUEST_WATCH, parcel)
      writer.bytes(request.from)
      writer.flag(request.to !== undefined)
      if (request.to !== undefined) writer.bytes(request.to)
      writePlace(writer, request.after)
      writer.varint(request.windowBytes)
      return
    case 'member':
      writeHead(writer, REQUEST_MEMBER, parcel)
      writer.byte(MEMBER_CHANGES.indexOf(request.change))
      writer.varint(request.node)
      writer.text(request.peerAddress)
      writer.text(request.httpAddress)
      writer.flag(request.force)
      return
    case 'copy':
      writeHead(writer, REQUEST_COPY, parcel)
      writer.varint(request.node)
      writer.varint(request.index)
      writer.varint(request.sum)
      return
    case 'keyspace':
      writeHead(writer, REQUEST_KEYSPACE, parcel)
      writer.byte(KEYSPACE_ASKS.indexOf(request.ask))
      writer.text(request.name)
      writer.text(request.key)
      writer.text(request.changes)
      return
    case 'copies':
      writeHead(writer, REQUEST_COPIES, parcel)
      writer.byte(COPIES_ASKS.indexOf(request.ask))
      writeRows(writer, request.rows)
      writer.bytes(request.from)
      writer.flag(request.to !== undefined)
      if (request.to !== undefined) writer.bytes(request.to)
      writer.flag(request.isReverse)
      writer.varint(request.limit)
      return
    case 'backup':
      writeHead(writer, REQUEST_BACKUP, parcel)
      writer.byte(BACKUP_ASKS.indexOf(request.ask))
      writer.varint(request.snapshot)
      return
    default:
      unreachable(request)
  }
}

/** Reads what follows the kind. */
export function readRequest(reader: ByteReader, kind: number): RequestParcel {
  const id = reader.varint()
  const group = groupId(reader.varint())
  const timeoutMs = reader.varint()
  const hops = reader.varint()
  return { type: 'request', id, group, timeoutMs, hops, request: readRequestBody(reader, kind) }
}

/** Reads what follows `PASSED_REQUEST`. */
export function readPassedRequest(reader: ByteReader): RequestParcel {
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
    case REQUEST_DEMANDING_COMMAND: {
      const acknowledge = reader.varint()
      const demands = { after: reader.varint(), replaces: reader.flag() ? reader.text() : undefined }
      return { kind: 'command', ...(acknowledge > 0 && { acknowledge }), demands, command: reader.bytes() }
    }
    case REQUEST_DEMANDING_GET: {
      const demands = { isCausal: reader.flag(), after: reader.varint(), read: reader.varint() }
      return { kind: 'get', demands, consistency: readLevel(reader), key: reader.bytes() }
    }
    case REQUEST_GET: {
      const consistency = readLevel(reader)
      return { kind: 'get', key: reader.bytes(), consistency }
    }
    case REQUEST_RANGE: {
      const flags = reader.byte()
      if (flags > (HAS_END | REVERSE | OWN | STRONG) || (flags & (STRONG | OWN)) === (STRONG | OWN)) {
        reader.fail(`expected three flags and a level, found ${flags}`, 1)
      }
      return {
        kind: 'range',
        from: reader.bytes(),
        to: (flags & HAS_END) !== 0 ? reader.bytes() : undefined,
        limit: reader.varint(),
        consistency: (flags & STRONG) !== 0 ? 'strong' : (flags & OWN) !== 0 ? 'own' : 'eventual',
        snapshot: reader.varint(),
        ...((flags & REVERSE) !== 0 && { reverse: true }),
      }
    }
    case REQUEST_GET_MANY: {
      const consistency = readLevel(reader)
      const snapshot = reader.varint()
      const keys: Uint8Array[] = []
      for (let left = reader.count(1); left > 0; left--) keys.push(reader.bytes())
      return { kind: 'get-many', keys, consistency, snapshot }
    }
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
        after: readPlace(reader),
        windowBytes: reader.varint(),
      }
    case REQUEST_MEMBER:
      return readMember(reader)
    case REQUEST_COPY:
      return {
        kind: 'copy',
        node: nodeId(reader.varint()),
        index: logIndex(reader.varint()),
        sum: reader.varint(),
      }
    case REQUEST_COPIES:
      return readCopies(reader)
    case REQUEST_KEYSPACE: {
      const number = reader.byte()
      const ask = KEYSPACE_ASKS[number]
      if (ask === undefined) return reader.fail(`expected what to do with a keyspace, found ${number}`, 1)
      return { kind: 'keyspace', ask, name: reader.text(), key: reader.text(), changes: reader.text() }
    }
    case REQUEST_BACKUP: {
      const number = reader.byte()
      const ask = BACKUP_ASKS[number]
      if (ask === undefined) return reader.fail(`expected what to do with a backup, found ${number}`, 1)
      return { kind: 'backup', ask, snapshot: reader.varint() }
    }
    default:
      return reader.fail(`expected a kind of request, found ${kind}`)
  }
}

function readLevel(reader: ByteReader): Consistency {
  const number = reader.byte()
  return LEVELS[number] ?? reader.fail(`expected a level of reads, found ${number}`, 1)
}

function readCopies(reader: ByteReader): CopiesRequest {
  const number = reader.byte()
  const ask = COPIES_ASKS[number]
  if (ask === undefined) return reader.fail(`expected what to do with copies, found ${number}`, 1)
  return {
    kind: 'copies',
    ask,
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
  if (change === undefined) return reader.fail(`expected a change of the membership, found ${number}`, 1)
  return {
    kind: 'member',
    change,
    node: nodeId(reader.varint()),
    peerAddress: reader.text(),
    httpAddress: reader.text(),
    force: reader.flag(),
  }
}

function writeHead(writer: ByteWriter, kind: number, parcel: RequestParcel): void {
  writer.byte(kind)
  writer.varint(parcel.id)
  writer.varint(parcel.group)
  // What is left of a deadline is rarely whole, and may be over: it travels in whole milliseconds.
  writer.varint(Math.max(Math.ceil(parcel.timeoutMs), 0))
  writer.varint(parcel.hops)
}

export function writePlace(writer: ByteWriter, place: ChangePlace): void {
  writer.varint(place.history)
  writer.varint(place.index)
  writer.varint(place.ordinal)
}

export function readPlace(reader: ByteReader): ChangePlace {
  return { history: reader.varint(), index: logIndex(reader.varint()), ordinal: reader.varint() }
}
