import { DureError } from '../../foundation/errors.ts'
import { FieldReader } from '../../foundation/field-reader.ts'

type Read = (reader: FieldReader, depth: number) => unknown
/** A message definition by field number: the JSON name, the reader, and `many` for a repeated field. */
type Message = Readonly<Record<number, { readonly name: string; readonly read: Read; readonly many?: true }>>

/** The maximum nesting depth of attribute values. No legitimate request nests them deeper. */
const DEPTH_MAX = 20

function readMessage(bytes: Uint8Array, fields: Message, depth = 0): Record<string, unknown> {
  if (depth > DEPTH_MAX) throw new Error(`it is nested deeper than ${DEPTH_MAX} times`)
  const found: Record<string, unknown> = {}
  const reader = new FieldReader(bytes)
  while (reader.next()) {
    const field = fields[reader.field]
    if (field === undefined) continue
    const value = field.read(reader, depth + 1)
    const list = found[field.name]
    if (field.many === undefined) found[field.name] = value
    else if (Array.isArray(list)) list.push(value)
    else found[field.name] = [value]
  }
  return found
}

// These field readers produce the values of OTLP's JSON encoding: ids in hexadecimal, and 64-bit integers as strings.
const text: Read = (reader) => reader.text
const number: Read = (reader) => reader.number
const long: Read = (reader) => String(reader.long)
const flag: Read = (reader) => reader.isTrue
const double: Read = (reader) => reader.double
const id: Read = (reader) => reader.bytes.toHex()
const base64: Read = (reader) => reader.bytes.toBase64()
const message =
  (fields: () => Message): Read =>
  (reader, depth) =>
    readMessage(reader.bytes, fields(), depth)

const value: Message = {
  1: { name: 'stringValue', read: text },
  2: { name: 'boolValue', read: flag },
  3: { name: 'intValue', read: long },
  4: { name: 'doubleValue', read: double },
  5: { name: 'arrayValue', read: message(() => values) },
  6: { name: 'kvlistValue', read: message(() => pairs) },
  7: { name: 'bytesValue', read: base64 },
}
const values: Message = { 1: { name: 'values', read: message(() => value), many: true } }
const pair: Message = { 1: { name: 'key', read: text }, 2: { name: 'value', read: message(() => value) } }
const pairs: Message = { 1: { name: 'values', read: message(() => pair), many: true } }
const attributes = { name: 'attributes', read: message(() => pair), many: true } as const

const event: Message = {
  1: { name: 'timeUnixNano', read: long },
  2: { name: 'name', read: text },
  3: attributes,
}
const link: Message = { 1: { name: 'traceId', read: id }, 2: { name: 'spanId', read: id }, 4: attributes }
const status: Message = { 2: { name: 'message', read: text }, 3: { name: 'code', read: number } }
const span: Message = {
  1: { name: 'traceId', read: id },
  2: { name: 'spanId', read: id },
  3: { name: 'traceState', read: text },
  4: { name: 'parentSpanId', read: id },
  5: { name: 'name', read: text },
  6: { name: 'kind', read: number },
  7: { name: 'startTimeUnixNano', read: long },
  8: { name: 'endTimeUnixNano', read: long },
  9: attributes,
  11: { name: 'events', read: message(() => event), many: true },
  13: { name: 'links', read: message(() => link), many: true },
  15: { name: 'status', read: message(() => status) },
}
const scope: Message = { 1: { name: 'name', read: text }, 2: { name: 'version', read: text }, 3: attributes }
const scopeSpans: Message = {
  1: { name: 'scope', read: message(() => scope) },
  2: { name: 'spans', read: message(() => span), many: true },
}
const resourceSpans: Message = {
  1: { name: 'resource', read: message(() => ({ 1: attributes })) },
  2: { name: 'scopeSpans', read: message(() => scopeSpans), many: true },
}
const request: Message = { 1: { name: 'resourceSpans', read: message(() => resourceSpans), many: true } }

/** Decodes a protobuf `ExportTraceServiceRequest` into its JSON form. Errors: `invalid`. */
export function readProtobuf(bytes: Uint8Array): unknown {
  try {
    return readMessage(bytes, request)
  } catch (cause) {
    throw new DureError(
      'invalid',
      `the body is not a valid OTLP protobuf request: ${(cause as Error).message}`,
      {
        cause,
      },
    )
  }
}

/** Encodes an `ExportTraceServiceResponse`, which is empty if all spans were accepted. */
export function encodeResponse(rejected: number, problem: string): Uint8Array<ArrayBuffer> {
  if (rejected === 0) return new Uint8Array()
  const text = Buffer.from(problem)
  const partial = [0x08, ...varint(rejected), 0x12, ...varint(text.length), ...text]
  return Uint8Array.from([0x0a, ...varint(partial.length), ...partial])
}

function varint(value: number): readonly number[] {
  return value < 0x80 ? [value] : [(value % 0x80) | 0x80, ...varint(Math.floor(value / 0x80))]
}
