import { FieldReader } from '../../../foundation/field-reader.ts'
import { decodeHeader, type Header, noHeader } from './header.ts'
import { MessageWriter } from './message-writer.ts'

/** The range end that means "no upper bound" in etcd. */
export const toTheEnd: Uint8Array = Uint8Array.of(0)

/** A stored pair: `KeyValue { key = 1, create_revision = 2, mod_revision = 3, version = 4, value = 5, lease = 6 }`. */
export interface KeyValue {
  readonly key: Uint8Array
  readonly value: Uint8Array
  readonly createRevision: number
  readonly modRevision: number
  /** The id of the key's etcd lease, if it has one. */
  readonly lease?: bigint | undefined
}

export interface RangeRequest {
  readonly key: Uint8Array
  /** The exclusive end of the range to read. If omitted, only `key` is read. */
  readonly rangeEnd?: Uint8Array | undefined
  readonly limit?: number
  /** The revision to read at; 0 for the latest. */
  readonly revision?: number
  readonly serializable?: boolean
  readonly keysOnly?: boolean
  readonly countOnly?: boolean
  /** Whether to return the keys in descending order. */
  readonly reverse?: boolean
  /** Omits keys that were last modified before this revision. etcd still reads them. */
  readonly minModRevision?: number
}

export interface RangeResponse {
  readonly header: Header
  readonly pairs: readonly KeyValue[]
  readonly more: boolean
  /** The number of keys in the range, whatever the limit. */
  readonly count: number
}

/** One comparison of a transaction; a key that is not there has revision 0 and no value. */
export type Compare =
  | { readonly target: 'mod-revision'; readonly key: Uint8Array; readonly equals: number }
  /** Compares the modification revision of every key in a range. The comparison is true if the range is empty. */
  | {
      readonly target: 'newest'
      readonly key: Uint8Array
      readonly rangeEnd: Uint8Array
      readonly atMost: number
    }
  /** Tests whether the key's value sorts before `less`. The comparison is false if the key does not exist. */
  | { readonly target: 'value'; readonly key: Uint8Array; readonly less: Uint8Array }

export type RequestOperation =
  | ({ readonly kind: 'range' } & RangeRequest)
  | {
      readonly kind: 'put'
      readonly key: Uint8Array
      readonly value: Uint8Array
      /** The id of the lease to attach; 0 for none. */
      readonly lease: number
      /** Return the previous key-value pair. */
      readonly previous?: boolean
    }
  | { readonly kind: 'delete'; readonly key: Uint8Array }
  | ({ readonly kind: 'transaction' } & TransactionRequest)

export interface TransactionRequest {
  readonly compares: readonly Compare[]
  readonly success: readonly RequestOperation[]
  readonly failure: readonly RequestOperation[]
}

export type ResponseOperation =
  | ({ readonly kind: 'range' } & RangeResponse)
  | { readonly kind: 'put'; readonly existed: boolean }
  | { readonly kind: 'delete'; readonly deleted: number }
  | ({ readonly kind: 'transaction' } & TransactionResponse)

export interface TransactionResponse {
  readonly header: Header
  readonly succeeded: boolean
  readonly responses: readonly ResponseOperation[]
}

/**
 * `RangeRequest { key = 1, range_end = 2, limit = 3, revision = 4, sort_order = 5, serializable = 7, keys_only = 8,
 * count_only = 9, min_mod_revision = 10 }`. A `sort_order` of 2 means descending. etcd sorts by key by default.
 */
export const encodeRange = (request: RangeRequest): Buffer =>
  writeRange(new MessageWriter(request.key.length), request).finish()

function writeRange(writer: MessageWriter, request: RangeRequest): MessageWriter {
  if (request.minModRevision) writer.number(10, request.minModRevision)
  if (request.countOnly === true) writer.number(9, 1)
  if (request.keysOnly === true) writer.number(8, 1)
  if (request.serializable === true) writer.number(7, 1)
  if (request.reverse === true) writer.number(5, 2)
  if (request.revision) writer.number(4, request.revision)
  if (request.limit) writer.number(3, request.limit)
  if (request.rangeEnd !== undefined) writer.bytes(2, request.rangeEnd)
  return writer.bytes(1, request.key)
}

/** Encodes the protobuf message `TxnRequest { compare = 1, success = 2, failure = 3 }`. */
export function encodeTransaction(request: TransactionRequest): Buffer {
  let sizeBytes = 0
  for (const compare of request.compares) {
    sizeBytes += compare.key.length + (compare.target === 'newest' ? compare.rangeEnd.length : 0) + 40
  }
  for (const operations of [request.success, request.failure]) {
    for (const operation of operations) {
      if (operation.kind !== 'transaction') sizeBytes += operation.key.length + 32
      if (operation.kind === 'put') sizeBytes += operation.value.length
    }
  }
  const writer = new MessageWriter(sizeBytes)
  writeTransaction(writer, request)
  return writer.finish()
}

function writeTransaction(writer: MessageWriter, request: TransactionRequest): void {
  writeOperations(writer, 3, request.failure)
  writeOperations(writer, 2, request.success)
  for (let i = request.compares.length - 1; i >= 0; i--) {
    const compare = request.compares[i]!
    writer.message(1, () => writeCompare(writer, compare))
  }
}

/** `Compare { result = 1, target = 2, key = 3, mod_revision = 6, value = 7, range_end = 64 }`. */
function writeCompare(writer: MessageWriter, compare: Compare): void {
  if (compare.target === 'mod-revision') {
    writer.number(6, compare.equals).bytes(3, compare.key).number(2, 2)
  } else if (compare.target === 'newest') {
    writer.bytes(64, compare.rangeEnd).number(6, compare.atMost + 1)
    writer.bytes(3, compare.key).number(2, 2).number(1, 2)
  } else {
    writer.bytes(7, compare.less).bytes(3, compare.key).number(2, 3).number(1, 2)
  }
}

/** `RequestOp { request_range = 1, request_put = 2, request_delete_range = 3, request_txn = 4 }`. */
function writeOperations(
  writer: MessageWriter,
  field: number,
  operations: readonly RequestOperation[],
): void {
  for (let i = operations.length - 1; i >= 0; i--) {
    const operation = operations[i]!
    writer.message(field, () => writeOperation(writer, operation))
  }
}

function writeOperation(writer: MessageWriter, operation: RequestOperation): void {
  switch (operation.kind) {
    case 'range':
      writer.message(1, () => writeRange(writer, operation))
      return
    case 'put':
      // PutRequest { key = 1, value = 2, lease = 3, prev_kv = 4 }
      writer.message(2, () => {
        if (operation.previous === true) writer.number(4, 1)
        if (operation.lease !== 0) writer.number(3, operation.lease)
        writer.bytes(2, operation.value).bytes(1, operation.key)
      })
      return
    case 'delete':
      // DeleteRangeRequest { key = 1, range_end = 2, prev_kv = 3 }
      writer.message(3, () => writer.bytes(1, operation.key))
      return
    case 'transaction':
      writer.message(4, () => writeTransaction(writer, operation))
      return
  }
}

/** Decodes the protobuf message `RangeResponse { header = 1, kvs = 2, more = 3, count = 4 }`. */
export function decodeRange(message: Uint8Array): RangeResponse {
  const reader = new FieldReader(message)
  let header = noHeader
  let more = false
  let count = 0
  const pairs: KeyValue[] = []
  while (reader.next()) {
    if (reader.field === 1) header = decodeHeader(reader.bytes)
    else if (reader.field === 2) pairs.push(decodeKeyValue(reader.bytes))
    else if (reader.field === 3) more = reader.isTrue
    else if (reader.field === 4) count = reader.number
  }
  return { header, pairs, more, count }
}

const empty = new Uint8Array(0)

/** Decodes a `KeyValue`. The returned key and value are views of `message`, not copies. */
export function decodeKeyValue(message: Uint8Array): KeyValue {
  const reader = new FieldReader(message)
  let key: Uint8Array = empty
  let value: Uint8Array = empty
  let createRevision = 0
  let modRevision = 0
  let lease: bigint | undefined
  while (reader.next()) {
    if (reader.field === 1) key = reader.bytes
    else if (reader.field === 2) createRevision = reader.number
    else if (reader.field === 3) modRevision = reader.number
    else if (reader.field === 5) value = reader.bytes
    else if (reader.field === 6) lease = reader.long
  }
  return { key, value, createRevision, modRevision, lease }
}

/** Decodes the protobuf message `TxnResponse { header = 1, succeeded = 2, responses = 3 }`. */
export function decodeTransaction(message: Uint8Array): TransactionResponse {
  const reader = new FieldReader(message)
  let header = noHeader
  let succeeded = false
  const responses: ResponseOperation[] = []
  while (reader.next()) {
    if (reader.field === 1) header = decodeHeader(reader.bytes)
    else if (reader.field === 2) succeeded = reader.isTrue
    else if (reader.field === 3) responses.push(decodeOperation(reader.bytes))
  }
  return { header, succeeded, responses }
}

/** `ResponseOp { response_range = 1, response_put = 2, response_delete_range = 3, response_txn = 4 }`. */
function decodeOperation(message: Uint8Array): ResponseOperation {
  const reader = new FieldReader(message)
  if (!reader.next()) throw new Error('a ResponseOp without a response')
  if (reader.field === 1) return { kind: 'range', ...decodeRange(reader.bytes) }
  if (reader.field === 2) return { kind: 'put', existed: hasField(reader.bytes, 2) }
  if (reader.field === 3) return { kind: 'delete', deleted: numberOf(reader.bytes, 2) }
  if (reader.field === 4) return { kind: 'transaction', ...decodeTransaction(reader.bytes) }
  throw new Error(`a ResponseOp of kind ${reader.field}, which was not asked for`)
}

function hasField(message: Uint8Array, field: number): boolean {
  const reader = new FieldReader(message)
  while (reader.next()) if (reader.field === field) return true
  return false
}

function numberOf(message: Uint8Array, field: number): number {
  const reader = new FieldReader(message)
  while (reader.next()) if (reader.field === field) return reader.number
  return 0
}
