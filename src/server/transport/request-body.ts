import { documentText } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import { checkJsonDepth } from '../../foundation/json/json-depth.ts'
import { DISCARD_MS } from './slow-client-limits.ts'

/**
 * The maximum size of a request body. It is twice the maximum size of a commit, because JSON escapes can be longer than
 * the bytes that they stand for.
 */
export const BODY_BYTES_MAX = 4 << 20

/**
 * Finds integers of 16 or more digits in JSON text. It also matches strings, so that digits inside them are skipped.
 */
const LONG_INTEGERS = /"[^"\\]*(?:\\.[^"\\]*)*"|(?<![\d.eE+-])(-?\d{16,})(?![\d.eE])/g

/**
 * Reads a body, or resolves to `undefined` as soon as it exceeds `bytesMax`. Errors: `aborted` if the client
 * disconnects partway.
 */
export async function readLimited(request: Request, bytesMax: number): Promise<Uint8Array | undefined> {
  const length = request.headers.has('transfer-encoding') ? null : request.headers.get('content-length')
  if (Number(length) > bytesMax) return undefined
  try {
    // With a declared length, read the whole body at once, which is faster than a stream. The HTTP parser enforces the
    // length.
    if (length !== null) return new Uint8Array(await request.arrayBuffer())
    const chunks: Uint8Array[] = []
    let sizeBytes = 0
    // `preventCancel` is needed because cancelling the stream would close the connection before the response is sent.
    for await (const chunk of request.body?.values({ preventCancel: true }) ?? []) {
      sizeBytes += chunk.length
      if (sizeBytes > bytesMax) return undefined
      chunks.push(chunk)
    }
    return Buffer.concat(chunks)
  } catch (cause) {
    throw incomplete(cause)
  }
}

/** `streamBody` and `discardBody` share a reader, because an abandoned read keeps the body locked. */
const readers = new WeakMap<Request, ReadableStreamDefaultReader<Uint8Array>>()

/** Yields a body of any size. Errors: `aborted` if the client disconnects partway. */
export async function* streamBody(request: Request): AsyncGenerator<Uint8Array> {
  try {
    const reader = readers.get(request) ?? request.body?.getReader()
    if (reader !== undefined) {
      readers.set(request, reader)
      for (let read = await reader.read(); !read.done; read = await reader.read()) yield read.value
    }
    request.signal.throwIfAborted()
  } catch (cause) {
    throw incomplete(cause)
  }
}

/** Reads and drops the rest of a refused body, for up to `DISCARD_MS`. */
export async function discardBody(request: Request): Promise<void> {
  const pieces = streamBody(request)
  let isOverdue = false
  const discard = async (): Promise<void> => {
    while (!isOverdue && !(await pieces.next()).done);
  }
  await new Promise<void>((resolve) => {
    const end = (): void => {
      isOverdue = true
      clearTimeout(timer)
      resolve()
    }
    const timer = setTimeout(end, DISCARD_MS)
    // An error means that there is nothing left to read, and the refusal is the error to report.
    discard().then(end, end)
  })
}

const incomplete = (cause: unknown): DureError =>
  cause instanceof DureError
    ? cause
    : new DureError('aborted', 'the request ended before its body was complete: nothing was done', { cause })

/** Parses a JSON body. An empty body is `{}`. */
export function parseBody(bytes: Uint8Array, contentType: string | undefined): unknown {
  if (bytes.length === 0) return {}
  if (contentType?.split(';')[0]?.trim().toLowerCase() !== 'application/json') {
    const found = contentType === undefined ? 'missing' : JSON.stringify(contentType)
    throw new DureError('invalid', `the content type is ${found}: send "content-type: application/json"`)
  }
  return parseJson(documentText(bytes), 'the body')
}

/** Parses JSON from a client. Errors: `invalid`, also if parsing would round an integer. */
export function parseJson(json: string, what: string): unknown {
  checkJsonDepth(json)
  let body: unknown
  try {
    body = JSON.parse(json)
  } catch (cause) {
    throw new DureError('invalid', `${what} is not JSON: ${(cause as Error).message}`, { cause })
  }
  refuseInexactIntegers(json)
  return body
}

/**
 * Refuses JSON with an integer that JavaScript cannot represent exactly. Clients in other languages can send 64-bit
 * integers, which `JSON.parse` would round without an error.
 */
function refuseInexactIntegers(json: string): void {
  if (!/\d{16}/.test(json)) return
  for (const [, digits] of json.matchAll(LONG_INTEGERS)) {
    if (digits === undefined || String(Number(digits)) === digits) continue
    throw new DureError(
      'invalid',
      `the number ${digits.slice(0, 40)} would be stored as ${Number(digits)}, because JavaScript cannot represent it: send it as a string`,
    )
  }
}
