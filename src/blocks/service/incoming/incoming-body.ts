import { utf8 } from '../../../foundation/bytes.ts'
import { checksum } from '../../../foundation/checksum.ts'

/** The fingerprint of a request body. It detects an idempotency key that is reused with a different body. */
export interface IncomingBody {
  /**
   * A hash of the body that is equal for equal content. Undefined if other middleware has consumed the body and left
   * nothing to hash.
   */
  readonly digest: string | undefined
}

const bytesPrint = (bytes: Uint8Array): string => `${bytes.length} ${checksum(bytes).toString(36)}`

/** Hashes a raw request body. Multipart boundaries are ignored, because clients choose a new one for each attempt. */
export function rawDigest(bytes: Uint8Array, contentType = ''): string {
  if (!/^multipart\//i.test(contentType)) return bytesPrint(bytes)
  const body = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
  const [, quoted, plain] = /;\s*boundary=(?:"([^"]+)"|([^;\s]+))/i.exec(contentType) ?? []
  // As a fallback, read the multipart boundary from the first line of the body. Hono 4 re-serializes a parsed form with
  // a new boundary, so the boundary in the `content-type` header can be wrong.
  const delimiter = /^(--[^\r\n]+?)[ \t]*\r\n/.exec(body.toString('latin1', 0, 128))?.[1]
  const declared = `--${quoted ?? plain}`
  const separator = `\r\n${body.includes(declared) ? declared : (delimiter ?? declared)}`
  const opening = separator.slice(2)
  let start = body.toString('latin1', 0, opening.length) === opening ? opening.length : 0
  let [length, sum] = [0, 0]
  while (start <= body.length) {
    const found = body.indexOf(separator, start, 'latin1')
    const part = body.subarray(start, found === -1 ? body.length : found)
    sum = checksum(part, checksum(utf8(`${part.length}:`), sum))
    length += part.length
    start += part.length + separator.length
  }
  return `${length} ${sum.toString(36)}`
}

/**
 * Hashes a parsed request body. Returns undefined if it contains a value whose content cannot be read, such as a
 * stream.
 */
export function parsedDigest(body: unknown): string | undefined {
  try {
    return bytesPrint(utf8(JSON.stringify(comparable(body)) ?? ''))
  } catch {
    // The body contains an unreadable value or a circular reference. The caller logs that it cannot be compared.
    return undefined
  }
}

function comparable(value: unknown): unknown {
  if (typeof value === 'bigint') return { bigint: String(value) }
  if (typeof value !== 'object' || value === null) return value
  if (value instanceof Uint8Array) return { bytes: bytesPrint(value) }
  if (value instanceof ArrayBuffer) return comparable(new Uint8Array(value))
  if (value instanceof Blob || Symbol.asyncIterator in value)
    throw new TypeError('the content is not in memory')
  if (Symbol.iterator in value) return Array.from(value as Iterable<unknown>, comparable)
  const fields = value as Readonly<Record<string, unknown>>
  if (typeof fields.toJSON === 'function') return fields.toJSON()
  // Special case for a part from @fastify/multipart: its `fields` property is a circular reference, and the content of
  // its file stream is in `_buf`.
  if (isMultipartPart(fields)) {
    const { fields: _, file, ...part } = fields
    return comparable({ ...part, file: part._buf ?? file })
  }
  return Object.fromEntries(Object.entries(fields).map(([name, each]) => [name, comparable(each)]))
}

const isMultipartPart = (part: Readonly<Record<string, unknown>>): boolean =>
  typeof part.fieldname === 'string' &&
  [(part.fields as typeof part | undefined)?.[part.fieldname]].flat().includes(part)
