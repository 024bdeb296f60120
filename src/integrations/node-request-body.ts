import type { IncomingMessage } from 'node:http'
import { type IncomingBody, parsedDigest, rawDigest } from '../blocks/service/incoming/incoming-body.ts'
import { DureError } from '../foundation/errors.ts'
import { limits } from '../ports/key-value/limits.ts'
import { fileChecksum } from '../runtime/node/disk/file-checksum.ts'

const BODY_BYTES_MAX = 64 << 20

/** The properties that body parsers add to a request. Upload parsers such as multer keep files apart from `body`. */
interface Parsed {
  readonly body?: unknown
  readonly rawBody?: unknown
  readonly file?: unknown
  readonly files?: unknown
}

/**
 * The private state of a Node.js stream that this module needs. There is no public way to see that all data has arrived
 * before it is consumed, or to reset `readableDidRead`.
 */
interface ReadableInternals {
  readonly _readableState: { readonly ended: boolean; dataEmitted: boolean }
}

export function bodyLimitOf({ bodyBytesMax = BODY_BYTES_MAX }: { readonly bodyBytesMax?: number }): number {
  if (typeof bodyBytesMax === 'number' && bodyBytesMax >= 0) return bodyBytesMax
  throw new DureError(
    'invalid',
    `bodyBytesMax must be a number of bytes, 0 or more; got ${String(bodyBytesMax)}`,
  )
}

/**
 * Computes the fingerprint of a request's body, by which a retry is distinguished from a different request. It uses the
 * raw bytes if no body parser has read them yet, and the parsed body otherwise.
 */
export async function nodeRequestBody(
  raw: IncomingMessage,
  parsed: Parsed,
  bytesMax: number,
): Promise<IncomingBody | 'too-large'> {
  if (raw.readableDidRead || raw.readableEnded || raw.readableFlowing === true)
    return { digest: await consumedDigest(raw, parsed) }
  const bytes = await peek(raw, bytesMax)
  if (bytes === undefined) return 'too-large'
  // If the stream is empty, fingerprint the parsed body instead: serverless adapters provide the body only in that
  // form.
  const digest =
    bytes.length === 0 ? parsedDigest(parsed.body) : rawDigest(bytes, raw.headers['content-type'])
  return { digest }
}

/** Returns the result of the body parser, or parses the body as JSON if no parser has read it. */
export async function jsonBody(request: IncomingMessage & Parsed): Promise<unknown> {
  if (request.readableDidRead && request.body === undefined)
    throw new DureError('invalid', 'a middleware has consumed the body: mount express.json() before it')
  if (request.readableDidRead || request.readableEnded) return request.body
  const bytes = await peek(request, limits.valueBytesMax)
  if (bytes === undefined)
    throw new DureError('invalid', `the body exceeds ${limits.valueBytesMax} bytes: send a smaller one`)
  return bytes.length === 0 ? request.body : JSON.parse(bytes.toString())
}

async function consumedDigest(raw: IncomingMessage, parsed: Parsed): Promise<string | undefined> {
  const { body, rawBody } = parsed
  const type = raw.headers['content-type'] ?? ''
  if (rawBody instanceof Uint8Array) return rawDigest(rawBody, type)
  if (body instanceof Uint8Array || typeof body === 'string') return rawDigest(Buffer.from(body), type)
  // Collect the uploaded files. Only objects count, because on Fastify `file` and `files` are methods.
  const uploads = [parsed.file, parsed.files].filter((each) => typeof each === 'object' && each !== null)
  if (uploads.length > 0) return parsedDigest([body, await withFileContents(uploads)])
  const wasEmpty = raw.readableEnded && !raw.readableDidRead
  // Express 4 sets `body` to `{}` even if no parser accepts the content type.
  const isPlaceholder = !/json|urlencoded/i.test(type) && parsedDigest(body) === parsedDigest({})
  if (wasEmpty || (body !== undefined && !isPlaceholder)) return parsedDigest(body)
  return typeof rawBody === 'string' ? parsedDigest(rawBody) : undefined
}

/** Replaces each uploaded file by its name, type and content, because its temporary path differs between attempts. */
async function withFileContents(uploads: unknown): Promise<unknown> {
  if (typeof uploads !== 'object' || uploads === null) return uploads
  const file = uploads as Readonly<Record<string, unknown>>
  if (typeof file.size !== 'number')
    return Promise.all(Object.entries(file).map(async ([name, each]) => [name, await withFileContents(each)]))
  // Find the upload's temporary file. multer, express-fileupload and formidable each use a different property for its
  // path.
  const path = file.path || file.tempFilePath || file.filepath
  const content =
    typeof path === 'string' ? await contentAt(path) : (file.buffer ?? file.data ?? NOT_IN_MEMORY)
  return [
    file.fieldname,
    file.originalname ?? file.originalFilename ?? file.name,
    file.mimetype,
    file.size,
    content,
  ]
}

/**
 * A placeholder for an uploaded file whose content cannot be read, for example because it was streamed to remote
 * storage. A body that contains a Blob gets no fingerprint, so it is not compared with the body of a retry.
 */
const NOT_IN_MEMORY = new Blob([])

/**
 * Returns the checksum of an uploaded file, or `NOT_IN_MEMORY` if it cannot be read, as when an upload library puts a
 * URL into `path`. That is not an error: Dure only logs that the request's body cannot be compared with a retry's.
 */
const contentAt = (path: string): Promise<number | Blob> => fileChecksum(path).catch(() => NOT_IN_MEMORY)

/** Reads the whole body and puts it back, so that later readers find the stream untouched. Undefined if it is too large. */
function peek(request: IncomingMessage, bytesMax: number): Promise<Buffer | undefined> {
  const state = (request as unknown as ReadableInternals)._readableState
  const encoding = request.readableEncoding ?? undefined
  const chunks: Buffer[] = []
  let sizeBytes = 0
  return new Promise((resolve, reject) => {
    const stop = (): void => void request.off('readable', pull).off('close', onClose)
    const onClose = (): void => {
      stop()
      reject(new DureError('closed', 'the caller disconnected before it had sent the body of its request'))
    }
    const pull = (): boolean => {
      // Reading exactly the buffered length keeps the stream from emitting `end`.
      while (request.readableLength > 0 && sizeBytes <= bytesMax) {
        const chunk = request.read(request.readableLength) as Buffer | string
        chunks.push(typeof chunk === 'string' ? Buffer.from(chunk, encoding) : chunk)
        sizeBytes += chunks.at(-1)!.length
      }
      if (sizeBytes > bytesMax) {
        stop()
        // The body is too large. Discard the rest of it, so that the client can finish sending and read the error
        // response.
        request.on('data', () => {}).resume()
        resolve(undefined)
        return true
      }
      if (!state.ended) {
        request.read(0)
        return false
      }
      stop()
      const body = Buffer.concat(chunks.splice(0))
      if (body.length > 0) request.unshift(encoding ? body.toString(encoding) : body, encoding)
      state.dataEmitted = false
      resolve(body)
      return true
    }
    if (request.destroyed) onClose()
    else if (!pull()) request.on('readable', pull).on('close', onClose)
  })
}
