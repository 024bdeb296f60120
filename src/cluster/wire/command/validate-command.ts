import { unreachable } from '../../../foundation/assert.ts'
import { DureError } from '../../../foundation/errors.ts'
import {
  checkAppend,
  checkCommitSize,
  checkComparedRows,
  checkCount,
  checkIdempotencyKey,
  checkKeySize,
  checkTtl,
  checkValueSize,
  DistinctKeys,
  refuseArgument,
} from '../../../ports/key-value/limits.ts'
import { validateClaim } from '../../../ports/key-value/validation.ts'
import { ByteReader } from '../bytes/byte-reader.ts'
import { readClaim } from './claim-codec.ts'
import { readCommandKind } from './codec.ts'
import { type Command, versionOf } from './command.ts'
import {
  APPEND,
  APPEND_WITH_LEASE,
  APPEND_WITH_TTL,
  CLAIM,
  COMMIT,
  COMMIT_WITH_RANGES,
  COMPARE_REPLICAS,
  DELETE,
  END_LEASE,
  END_SESSION,
  FOUND_CLUSTER,
  GRANT_LEASE,
  KEEP_LEASES,
  KEEP_LEASES_MAX,
  PUT_WITH_LEASE,
  PUT_WITH_TTL,
  RAISE_PROTOCOL,
  SET_FORMAT,
  SET_WALL_CLOCK,
} from './format.ts'
import { readOperationKind } from './operation-codec.ts'

/** Throws `invalid` if a command exceeds one of the key-value store's limits. The message states the limit. */
export function validateCommand(command: Command): void {
  switch (command.kind) {
    case 'open-session':
    case 'end-lease':
    case 'end-session':
    case 'advance-time':
    case 'set-format':
      return
    case 'raise-protocol':
    case 'compare-copies':
    case 'set-wall-clock':
    case 'found-cluster':
      return refuseLeadersOwn()
    case 'grant-lease':
      return checkTtl(command.ttlMs)
    case 'keep-leases':
      return checkLeaseCount(command.leases.length)
    case 'claim': {
      const { comparisons, selections, label, skipMarker } = command
      return validateClaim({ comparisons, selections, label, skipMarker }, undefined)
    }
    case 'commit': {
      checkIdempotencyKey(command.idempotencyKey)
      checkCount('comparisons', command.comparisons.length)
      checkCount('operations', command.operations.length)
      let commitBytes = 0
      for (const { key } of command.comparisons) {
        checkKeySize(key.length)
        commitBytes += key.length
      }
      const { ranges = [] } = command
      checkCount('ranges', ranges.length)
      checkComparedRows(ranges.reduce((sum, { rowCount }) => sum + rowCount, 0))
      for (const { from, to } of ranges) commitBytes += from.length + (to?.length ?? 0)
      const keys = new DistinctKeys()
      for (const operation of command.operations) {
        const { kind, key } = operation
        if (kind === 'append') checkAppend(key.length, operation.count)
        else checkKeySize(key.length)
        commitBytes += key.length
        keys.add(key, 0, key.length, kind === 'append')
        if (kind !== 'delete') {
          checkValueSize(operation.value.length)
          commitBytes += operation.value.length
          if (operation.ttlMs !== undefined) checkTtl(operation.ttlMs)
        }
      }
      checkCommitSize(commitBytes)
      return
    }
    default:
      unreachable(command)
  }
}

/**
 * Validates the structure and limits of an encoded command without decoding it. A leader calls this before it
 * proposes a client's command. Throws `protocol`, `invalid`, or `unsupported` if the command is newer than
 * the cluster's protocol version.
 */
export function checkCommand(bytes: Uint8Array, protocolVersion: number): void {
  const reader = new ByteReader(bytes, 'command')
  const kind = readCommandKind(reader)
  if (
    kind === RAISE_PROTOCOL ||
    kind === COMPARE_REPLICAS ||
    kind === SET_WALL_CLOCK ||
    kind === FOUND_CLUSTER
  )
    refuseLeadersOwn()
  if (kind === SET_FORMAT) checkVersion('set-format', protocolVersion)
  if (kind === END_SESSION) checkVersion('end-session', protocolVersion)
  if (kind === COMMIT_WITH_RANGES) checkVersion('commit with ranges', protocolVersion)
  if (kind === CLAIM) checkVersion('claim', protocolVersion)
  reader.uint48()
  if (kind === COMMIT || kind === COMMIT_WITH_RANGES) {
    checkCommit(reader, bytes, kind === COMMIT_WITH_RANGES, protocolVersion)
  } else if (kind === GRANT_LEASE) checkGrant(reader)
  else if (kind === CLAIM) validateCommand(readClaim(reader, 0))
  else if (kind === KEEP_LEASES) checkKeep(reader)
  else if (kind === END_LEASE || kind === END_SESSION) reader.varint()
  else if (kind === SET_FORMAT) {
    reader.varint()
    reader.flag()
  }
  reader.expectEnd()
}

/**
 * Throws if the cluster's protocol version is too old for this kind of command. A retry may succeed, because a
 * freshly upgraded cluster soon raises its version to the one that all members support.
 */
function checkVersion(kind: Parameters<typeof versionOf>[0], protocolVersion: number): void {
  if (versionOf(kind) <= protocolVersion) return
  throw new DureError(
    'unsupported',
    `the cluster uses protocol version ${protocolVersion}, and the command '${kind}' needs ${versionOf(kind)}: update the members that run an older version of Dure, and start any that are down`,
    kind === 'end-session' ? {} : { retryable: true, retryAfterMs: 100 },
  )
}

function refuseLeadersOwn(): never {
  refuseArgument('a client sent a command that is reserved for the leader', 'only the leader may propose it')
}

function checkGrant(reader: ByteReader): void {
  reader.varint()
  reader.varint()
  reader.varint()
  checkTtl(reader.varint())
}

function checkKeep(reader: ByteReader): void {
  const count = reader.count(1)
  checkLeaseCount(count)
  for (let i = 0; i < count; i++) reader.varint()
}

function checkLeaseCount(count: number): void {
  if (count > KEEP_LEASES_MAX) {
    refuseArgument(`the keep-alive names ${count} leases`, `at most ${KEEP_LEASES_MAX} are allowed`)
  }
}

/** Returns the total size of the range bounds in bytes. */
function checkRanges(reader: ByteReader): number {
  const ranges = reader.count(4)
  if (ranges === 0) reader.fail('expected a range, found none')
  checkCount('ranges', ranges)
  let sizeBytes = 0
  let rows = 0
  for (let i = 0; i < ranges; i++) {
    sizeBytes += reader.skipBytes()
    if (reader.flag()) sizeBytes += reader.skipBytes()
    rows += reader.varint()
    reader.varint()
  }
  checkComparedRows(rows)
  return sizeBytes
}

function checkCommit(
  reader: ByteReader,
  bytes: Uint8Array,
  hasRanges: boolean,
  protocolVersion: number,
): void {
  reader.varint()
  reader.varint()
  reader.varint()
  checkIdempotencyKey(reader.text())

  let commitBytes = 0
  const comparisons = reader.count(2)
  checkCount('comparisons', comparisons)
  for (let i = 0; i < comparisons; i++) {
    const keyBytes = reader.skipBytes()
    checkKeySize(keyBytes)
    commitBytes += keyBytes
    reader.varint()
  }

  if (hasRanges) commitBytes += checkRanges(reader)

  const operations = reader.count(2)
  checkCount('operations', operations)
  const keys = operations > 1 ? new DistinctKeys() : undefined
  for (let i = 0; i < operations; i++) {
    const kind = readOperationKind(reader)
    const isAppend = kind >= APPEND
    if (isAppend) checkVersion('append', protocolVersion)
    const keyBytes = reader.skipBytes()
    const keyEnd = reader.offset
    if (isAppend) checkAppend(keyBytes, reader.varint())
    else checkKeySize(keyBytes)
    commitBytes += keyBytes
    keys?.add(bytes, keyEnd - keyBytes, keyEnd, isAppend)
    if (kind !== DELETE) {
      const valueBytes = reader.skipBytes()
      checkValueSize(valueBytes)
      commitBytes += valueBytes
      if (kind === PUT_WITH_TTL || kind === APPEND_WITH_TTL) checkTtl(reader.varint())
      else if (kind === PUT_WITH_LEASE || kind === APPEND_WITH_LEASE) reader.varint()
    }
  }
  checkCommitSize(commitBytes)
}
