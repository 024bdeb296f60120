import { utf8 } from '../../../foundation/bytes.ts'
import { checksum } from '../../../foundation/checksum.ts'

/** The fingerprints of a request body. */
export interface IncomingBody {
  /** Equal for equal content. Undefined if other middleware has consumed the body and left nothing to compare. */
  readonly digest: string | undefined
  /** The fingerprint that earlier releases store and compare: of the raw body on Hono, and else of the parsed one. */
  readonly print: string
}

export const bytesPrint = (bytes: Uint8Array): string => `${bytes.length} ${checksum(bytes).toString(36)}`

/** The `print` of a parsed body. It is a stored format, and must not change. */
export function parsedPrint(body: unknown): string {
  if (body instanceof Uint8Array) return bytesPrint(body)
  try {
    return bytesPrint(utf8(typeof body === 'string' ? body : (JSON.stringify(body) ?? '')))
  } catch {
    // Earlier releases refused a body that is not JSON-serializable, so they have stored no print that could match.
    return 'none'
  }
}

/** The `digest` of a raw body. It ignores multipart boundaries, because clients choose a new one for each attempt. */
export function rawDigest(bytes: Uint8Array, contentType = ''): string {
  if (!/^multipart\//i.test(contentType)) return bytesPrint(bytes)
  const body = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
  const [, quoted, plain] = /;\s*boundary=(?:"([^"]+)"|([^;\s]+))/i.exec(contentType) ?? []
  // Hono 4 serializes a parsed form again with a boundary of its own, which is then only in the first line.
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

/** The `digest` of a parsed body, or undefined if it contains something whose content is not visible, such as a stream. */
export function parsedDigest(body: unknown): string | undefined {
  try {
    return bytesPrint(utf8(JSON.stringify(comparable(body)) ?? ''))
  } catch {
    // The body is opaque or circular. The caller logs that it cannot be compared.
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
  // A part of @fastify/multipart refers to itself through `fields`, and keeps the content of its stream in `_buf`.
  if (isMultipartPart(fields)) {
    const { fields: _, file, ...part } = fields
    return comparable({ ...part, file: part._buf ?? file })
  }
  return Object.fromEntries(Object.entries(fields).map(([name, each]) => [name, comparable(each)]))
}

const isMultipartPart = (part: Readonly<Record<string, unknown>>): boolean =>
  typeof part.fieldname === 'string' &&
  [(part.fields as typeof part | undefined)?.[part.fieldname]].flat().includes(part)
