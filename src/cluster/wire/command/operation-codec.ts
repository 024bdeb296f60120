import { assert } from '../../../foundation/assert.ts'
import { leaseId } from '../../../foundation/ids.ts'
import type { ByteReader } from '../bytes/byte-reader.ts'
import { type ByteWriter, varintSizeBytes } from '../bytes/byte-writer.ts'
import type { CommandOperation } from './command.ts'
import {
  APPEND,
  APPEND_WITH_LEASE,
  APPEND_WITH_TTL,
  DELETE,
  PUT,
  PUT_WITH_LEASE,
  PUT_WITH_TTL,
} from './format.ts'
import { UnknownCommandError } from './unknown-command-error.ts'

/** Encodes the operations of a commit. */
export function writeOperations(writer: ByteWriter, operations: readonly CommandOperation[]): void {
  writer.varint(operations.length)
  for (const operation of operations) {
    if (operation.kind === 'delete') {
      writer.byte(DELETE)
      writer.bytes(operation.key)
      continue
    }
    const { kind, key, value, ttlMs, lease } = operation
    assert(ttlMs === undefined || lease === undefined, 'a value has a time to live or a lease, not both')
    // The kind byte also records whether the operation has a TTL, a lease or neither.
    if (ttlMs !== undefined) writer.byte(kind === 'put' ? PUT_WITH_TTL : APPEND_WITH_TTL)
    else if (lease !== undefined) writer.byte(kind === 'put' ? PUT_WITH_LEASE : APPEND_WITH_LEASE)
    else writer.byte(kind === 'put' ? PUT : APPEND)
    writer.bytes(key)
    if (kind === 'append') writer.varint(operation.count)
    writer.bytes(value)
    if (ttlMs !== undefined) writer.varint(ttlMs)
    else if (lease !== undefined) writer.varint(lease)
  }
}

/** Decodes the operations of a commit. Keys and values are views of the message, not copies. */
export function readOperations(reader: ByteReader): CommandOperation[] {
  const operations: CommandOperation[] = []
  for (let left = reader.count(2); left > 0; left--) {
    const kind = readOperationKind(reader)
    const key = reader.bytes()
    if (kind === DELETE) {
      operations.push({ kind: 'delete', key })
      continue
    }
    const count = kind >= APPEND ? reader.varint() : 0
    const value = reader.bytes()
    // The cases are spelled out because this runs for every entry, and object spread is slow.
    if (kind === PUT) operations.push({ kind: 'put', key, value })
    else if (kind === PUT_WITH_TTL) operations.push({ kind: 'put', key, value, ttlMs: reader.varint() })
    else if (kind === PUT_WITH_LEASE) {
      operations.push({ kind: 'put', key, value, lease: leaseId(reader.varint()) })
    } else if (kind === APPEND) operations.push({ kind: 'append', key, value, count })
    else if (kind === APPEND_WITH_TTL) {
      operations.push({ kind: 'append', key, value, count, ttlMs: reader.varint() })
    } else operations.push({ kind: 'append', key, value, count, lease: leaseId(reader.varint()) })
  }
  return operations
}

/** Reads an operation's kind. Throws `UnknownCommandError` if this release does not know it. */
export function readOperationKind(reader: ByteReader): number {
  const kind = reader.byte()
  if (kind < PUT || kind > APPEND_WITH_LEASE)
    throw new UnknownCommandError('operation', kind, reader.offset - 1)
  return kind
}

export function operationSizeBytesMax(operation: CommandOperation): number {
  let size = 3 + operation.key.length
  if (operation.kind === 'delete') return size
  size += 4 + operation.value.length
  const attached = operation.ttlMs ?? operation.lease
  if (attached !== undefined) size += varintSizeBytes(attached)
  return operation.kind === 'append' ? size + varintSizeBytes(operation.count) : size
}
