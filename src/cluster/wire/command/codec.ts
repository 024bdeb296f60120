import { assert, unreachable } from '../../../foundation/assert.ts'
import { type LeaseId, leaseId, sessionId } from '../../../foundation/ids.ts'
import type { Version } from '../../../ports/key-value/version.ts'
import { ByteReader } from '../bytes/byte-reader.ts'
import { ByteWriter, varintSizeBytes } from '../bytes/byte-writer.ts'
import { claimSizeBytesMax, readClaim, writeClaim } from './claim-codec.ts'
import type { Command, CommandRange, CommitCommand, GrantLeaseCommand } from './command.ts'
import {
  ADVANCE_TIME,
  CLAIM,
  COMMAND_FORMAT,
  COMMIT,
  COMMIT_WITH_RANGES,
  COMPARE_REPLICAS,
  END_LEASE,
  END_SESSION,
  FOUND_CLUSTER,
  GRANT_LEASE,
  KEEP_LEASES,
  LOG_TIME_BYTES,
  LOG_TIME_OFFSET,
  OPEN_SESSION,
  RAISE_PROTOCOL,
  SET_FORMAT,
  SET_WALL_CLOCK,
} from './format.ts'
import { operationSizeBytesMax, readOperations, writeOperations } from './operation-codec.ts'
import { UnknownCommandError } from './unknown-command-error.ts'

/**
 * Commands up to this size are encoded into one shared buffer, because a separate allocation would cost more than
 * encoding them.
 */
const SMALL_BYTES_MAX = 1 << 10
const smallCommands = new ByteWriter(4 << 10)

/**
 * Encodes a command. The same bytes are sent over the network and stored in the log.
 *
 * ```ts
 * const encoded = encodeCommand({ kind: 'open-session', logTimeMs: 0 })
 * stampLogTime(encoded, logTimeMs)
 * ```
 */
export function encodeCommand(command: Command): Uint8Array {
  const sizeBytes = sizeBytesMax(command)
  const writer = sizeBytes <= SMALL_BYTES_MAX ? smallCommands : new ByteWriter(sizeBytes)
  // Discard the bytes left by a command whose encoding threw.
  if (writer.sizeBytes > 0) writer.take()
  writer.byte(COMMAND_FORMAT)
  switch (command.kind) {
    case 'open-session':
      writer.byte(OPEN_SESSION)
      writer.uint48(command.logTimeMs)
      break
    case 'commit':
      writer.byte(command.ranges === undefined ? COMMIT : COMMIT_WITH_RANGES)
      writer.uint48(command.logTimeMs)
      writeCommit(writer, command)
      break
    case 'claim':
      writer.byte(CLAIM)
      writer.uint48(command.logTimeMs)
      writeClaim(writer, command)
      break
    case 'grant-lease':
      writer.byte(GRANT_LEASE)
      writer.uint48(command.logTimeMs)
      writer.varint(command.session)
      writer.varint(command.sequence)
      writer.varint(command.lowWater)
      writer.varint(command.ttlMs)
      break
    case 'keep-leases':
      writer.byte(KEEP_LEASES)
      writer.uint48(command.logTimeMs)
      writer.varint(command.leases.length)
      for (const lease of command.leases) writer.varint(lease)
      break
    case 'end-lease':
      writer.byte(END_LEASE)
      writer.uint48(command.logTimeMs)
      writer.varint(command.lease)
      break
    case 'advance-time':
      writer.byte(ADVANCE_TIME)
      writer.uint48(command.logTimeMs)
      break
    case 'raise-protocol':
      writer.byte(RAISE_PROTOCOL)
      writer.uint48(command.logTimeMs)
      writer.varint(command.version)
      break
    case 'compare-copies':
      writer.byte(COMPARE_REPLICAS)
      writer.uint48(command.logTimeMs)
      writer.bytes(command.from)
      writer.varint(command.bytesMax)
      break
    case 'end-session':
      writer.byte(END_SESSION)
      writer.uint48(command.logTimeMs)
      writer.varint(command.session)
      break
    case 'set-wall-clock':
      writer.byte(SET_WALL_CLOCK)
      writer.uint48(command.logTimeMs)
      writer.varint(command.wallMs)
      break
    case 'found-cluster':
      writer.byte(FOUND_CLUSTER)
      writer.uint48(command.logTimeMs)
      writer.varint(command.version)
      writer.varint(command.format)
      break
    case 'set-format':
      writer.byte(SET_FORMAT)
      writer.uint48(command.logTimeMs)
      writer.varint(command.format)
      writer.flag(command.isMigrating)
      break
    default:
      unreachable(command)
  }
  return writer.take()
}

/**
 * Decodes a command. Its keys and values are views of `bytes`. Throws `protocol` for malformed bytes, and its
 * subclass `UnknownCommandError` for a command from a newer version. Does not check limits.
 */
export function decodeCommand(bytes: Uint8Array): Command {
  const reader = new ByteReader(bytes, 'command')
  const kind = readCommandKind(reader)
  const logTimeMs = reader.uint48()
  const command = readCommand(reader, kind, logTimeMs)
  reader.expectEnd()
  return command
}

function readCommand(reader: ByteReader, kind: CommandKind, logTimeMs: number): Command {
  switch (kind) {
    case COMMIT:
      return readCommit(reader, logTimeMs, false)
    case COMMIT_WITH_RANGES:
      return readCommit(reader, logTimeMs, true)
    case CLAIM:
      return readClaim(reader, logTimeMs)
    case OPEN_SESSION:
      return { kind: 'open-session', logTimeMs }
    case GRANT_LEASE:
      return readGrant(reader, logTimeMs)
    case KEEP_LEASES: {
      const leases: LeaseId[] = []
      for (let left = reader.count(1); left > 0; left--) leases.push(leaseId(reader.varint()))
      return { kind: 'keep-leases', logTimeMs, leases }
    }
    case END_LEASE:
      return { kind: 'end-lease', logTimeMs, lease: leaseId(reader.varint()) }
    case ADVANCE_TIME:
      return { kind: 'advance-time', logTimeMs }
    case RAISE_PROTOCOL:
      return { kind: 'raise-protocol', logTimeMs, version: reader.varint() }
    case COMPARE_REPLICAS:
      return { kind: 'compare-copies', logTimeMs, from: reader.bytes(), bytesMax: reader.varint() }
    case END_SESSION:
      return { kind: 'end-session', logTimeMs, session: sessionId(reader.varint()) }
    case SET_WALL_CLOCK:
      return { kind: 'set-wall-clock', logTimeMs, wallMs: reader.varint() }
    case FOUND_CLUSTER:
      return { kind: 'found-cluster', logTimeMs, version: reader.varint(), format: reader.varint() }
    case SET_FORMAT:
      return { kind: 'set-format', logTimeMs, format: reader.varint(), isMigrating: reader.flag() }
    default:
      return unreachable(kind)
  }
}

type CommandKind =
  | typeof OPEN_SESSION
  | typeof COMMIT
  | typeof GRANT_LEASE
  | typeof KEEP_LEASES
  | typeof END_LEASE
  | typeof ADVANCE_TIME
  | typeof RAISE_PROTOCOL
  | typeof COMPARE_REPLICAS
  | typeof END_SESSION
  | typeof COMMIT_WITH_RANGES
  | typeof CLAIM
  | typeof SET_WALL_CLOCK
  | typeof FOUND_CLUSTER
  | typeof SET_FORMAT

/**
 * Whether an encoded command is a lease renewal. Reads only the first two bytes, because it may be called for every
 * command.
 */
export const isKeepLeases = (bytes: Uint8Array): boolean =>
  bytes[0] === COMMAND_FORMAT && bytes[1] === KEEP_LEASES

export const isSetFormat = (bytes: Uint8Array): boolean =>
  bytes[0] === COMMAND_FORMAT && bytes[1] === SET_FORMAT

/** Reads a command's format and kind. Throws `UnknownCommandError` if this release does not know either of them. */
export function readCommandKind(reader: ByteReader): CommandKind {
  const format = reader.byte()
  if (format !== COMMAND_FORMAT) throw new UnknownCommandError('format', format, 0)
  const kind = reader.byte()
  if (kind < OPEN_SESSION || kind > SET_FORMAT) throw new UnknownCommandError('kind', kind, 1)
  return kind as CommandKind
}

function readGrant(reader: ByteReader, logTimeMs: number): GrantLeaseCommand {
  const session = sessionId(reader.varint())
  const sequence = reader.varint()
  const lowWater = reader.varint()
  return { kind: 'grant-lease', logTimeMs, session, sequence, lowWater, ttlMs: reader.varint() }
}

function writeCommit(writer: ByteWriter, command: CommitCommand): void {
  writer.varint(command.session)
  writer.varint(command.sequence)
  writer.varint(command.lowWater)
  writer.text(command.idempotencyKey)
  writer.varint(command.comparisons.length)
  for (const comparison of command.comparisons) {
    writer.bytes(comparison.key)
    writer.varint(comparison.version)
  }
  if (command.ranges !== undefined) writeRanges(writer, command.ranges)
  writeOperations(writer, command.operations)
}

function writeRanges(writer: ByteWriter, ranges: readonly CommandRange[]): void {
  assert(ranges.length > 0, 'a command has some ranges, or none are said')
  writer.varint(ranges.length)
  for (const { from, to, rowCount, newest } of ranges) {
    writer.bytes(from)
    writer.flag(to !== undefined)
    if (to !== undefined) writer.bytes(to)
    writer.varint(rowCount)
    writer.varint(newest)
  }
}

function readRanges(reader: ByteReader): CommandRange[] {
  const ranges: CommandRange[] = []
  for (let left = reader.count(4); left > 0; left--) {
    const from = reader.bytes()
    const to = reader.flag() ? reader.bytes() : undefined
    ranges.push({ from, to, rowCount: reader.varint(), newest: reader.varint() as Version })
  }
  if (ranges.length === 0) reader.fail('expected a range, found none')
  return ranges
}

function readCommit(reader: ByteReader, logTimeMs: number, hasRanges: boolean): CommitCommand {
  const session = sessionId(reader.varint())
  const sequence = reader.varint()
  const lowWater = reader.varint()
  const idempotencyKey = reader.text()

  const comparisons: { key: Uint8Array; version: Version }[] = []
  for (let left = reader.count(2); left > 0; left--) {
    const key = reader.bytes()
    comparisons.push({ key, version: reader.varint() as Version })
  }

  const ranges = hasRanges ? readRanges(reader) : undefined
  const operations = readOperations(reader)
  // Object spread is avoided here, because V8 defines each property after a spread with a slow runtime call.
  const kind = 'commit'
  return ranges === undefined
    ? { kind, logTimeMs, session, sequence, lowWater, idempotencyKey, comparisons, operations }
    : { kind, logTimeMs, session, sequence, lowWater, idempotencyKey, comparisons, ranges, operations }
}

/**
 * An upper bound on a command's encoded size. It must be tight, because the encoded command keeps its whole buffer
 * alive.
 */
function sizeBytesMax(command: Command): number {
  // Add spare bytes, because `ByteWriter.varint` requires eight free bytes even to write a small number.
  const slackBytes = 8
  let size = LOG_TIME_OFFSET + LOG_TIME_BYTES + slackBytes
  switch (command.kind) {
    case 'open-session':
    case 'advance-time':
      return size
    case 'raise-protocol':
      return size + varintSizeBytes(command.version)
    case 'compare-copies':
      return (
        size + varintSizeBytes(command.from.length) + command.from.length + varintSizeBytes(command.bytesMax)
      )
    case 'set-wall-clock':
      return size + varintSizeBytes(command.wallMs)
    case 'found-cluster':
      return size + varintSizeBytes(command.version) + varintSizeBytes(command.format)
    case 'set-format':
      return size + varintSizeBytes(command.format) + 1
    case 'end-lease':
      return size + varintSizeBytes(command.lease)
    case 'end-session':
      return size + varintSizeBytes(command.session)
    case 'keep-leases':
      size += varintSizeBytes(command.leases.length)
      for (const lease of command.leases) size += varintSizeBytes(lease)
      return size
    case 'grant-lease':
      return size + tokenSizeBytes(command) + varintSizeBytes(command.ttlMs)
    case 'commit':
      return size + commitSizeBytesMax(command)
    case 'claim':
      return size + claimSizeBytesMax(command)
    default:
      return unreachable(command)
  }
}

function commitSizeBytesMax(command: CommitCommand): number {
  let size = tokenSizeBytes(command) + 2 + 3 * command.idempotencyKey.length + 2 * 2
  for (const comparison of command.comparisons) {
    size += 2 + comparison.key.length + varintSizeBytes(comparison.version)
  }
  for (const { from, to, rowCount, newest } of command.ranges ?? []) {
    size += 5 + from.length + (to?.length ?? 0) + varintSizeBytes(rowCount) + varintSizeBytes(newest)
  }
  for (const operation of command.operations) size += operationSizeBytesMax(operation)
  return size
}

const tokenSizeBytes = (command: CommitCommand | GrantLeaseCommand): number =>
  varintSizeBytes(command.session) + varintSizeBytes(command.sequence) + varintSizeBytes(command.lowWater)
