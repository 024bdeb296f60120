import type { Context } from 'hono'
import * as z from 'zod'
import type { StoredBlob } from '../../../blocks/blob/blob-types.ts'
import { DureError } from '../../../foundation/errors.ts'
import { respondRangeNotSatisfiable } from '../../transport/error-responses.ts'
import type { RouteDescription } from '../definition.ts'

const header = (description: string): z.ZodString => z.string().meta({ description })
const ETag = header('The SHA-256 of the whole blob in hexadecimal, in quotes.')
const body = 'application/octet-stream'

export const downloadDefinition: Pick<RouteDescription, 'headers' | 'responses' | 'problems'> = {
  headers: {
    Range: header('One range, such as bytes=0-99, bytes=100- or bytes=-100. Anything else is ignored.'),
    'If-Range': header('Sends the whole blob instead of the range, unless it has this ETag.'),
    'If-Match': header('Responds with 412, unless the blob has one of these ETags.'),
    'If-None-Match': header('Responds with 304 if the blob has one of these ETags.'),
  },
  responses: {
    200: { description: 'The blob, as an attachment.', body, headers: { ETag } },
    206: { description: 'The range.', body, headers: { ETag, 'Content-Range': header('bytes 0-99/SIZE') } },
    304: { description: 'The blob has not changed.', headers: { ETag } },
  },
  problems: [404, 409, 412, 416],
}

/** Responds with a blob (RFC 9110, 13.2.2 and 14). `onFailure` gets an error that comes too late for the status. */
export async function download(
  c: Context,
  blob: StoredBlob<unknown>,
  timeoutMs: number | undefined,
  onFailure: (error: unknown) => void,
): Promise<Response> {
  const etag = `"${blob.sha256}"`
  const matches = (list: string): boolean => list.split(',').some((tag) => ['*', etag].includes(tag.trim()))
  if (!matches(c.req.header('if-match') ?? '*'))
    throw new DureError('comparison-failed', `the blob's ETag is ${etag}, not that of If-Match: start again`)
  if (matches(c.req.header('if-none-match')?.replaceAll('W/', '') ?? '')) return c.body(null, 304, { etag })

  const acceptsRange = c.req.method === 'GET' && (c.req.header('if-range') ?? etag) === etag
  const range = acceptsRange ? parseRange(c.req.header('range') ?? '', blob.sizeBytes) : undefined
  const { start, end } = range ?? { start: 0, end: blob.sizeBytes }
  if (range && start >= end) return respondRangeNotSatisfiable(c, blob.sizeBytes)
  const headers = {
    etag,
    'accept-ranges': 'bytes',
    'content-length': String(end - start),
    ...(range && { 'content-range': `bytes ${start}-${end - 1}/${blob.sizeBytes}` }),
    // Blobs share their origin with the console, so a browser must never render one.
    'content-type': body,
    'content-disposition': attachment(blob.key),
    'content-security-policy': "sandbox; default-src 'none'",
    'x-content-type-options': 'nosniff',
  }
  if (c.req.method === 'HEAD') return c.body(null, 200, headers)
  const { signal } = c.req.raw
  const chunks = blob.stream({ start, end, signal, timeoutMs })
  // A client that disconnects is not a failure of the server.
  const sent = await readAhead(chunks, (error) => signal.aborted || onFailure(error))
  return c.body(sent, range ? 206 : 200, headers)
}

/** `end` is exclusive. Returns undefined unless the header is one valid range. */
function parseRange(text: string, sizeBytes: number): { start: number; end: number } | undefined {
  const [, first, last] = /^bytes=(\d*)-(\d*)$/i.exec(text) ?? []
  if (!first) return last ? { start: Math.max(0, sizeBytes - Number(last)), end: sizeBytes } : undefined
  if (last && Number(last) < Number(first)) return undefined
  return { start: Number(first), end: last ? Math.min(Number(last) + 1, sizeBytes) : sizeBytes }
}

/** Names the file after the last segment of the key, with an ASCII name for clients such as curl (RFC 6266). */
function attachment(key: string): string {
  const name = key.split(/[/\\]/).at(-1)!.replace(/\p{C}/gu, '_') || 'blob'
  const encoded = encodeURIComponent(name).replace(/['()*]/g, (mark) => `%${mark.charCodeAt(0).toString(16)}`)
  return `attachment; filename="${name.replace(/[^\w.-]/gu, '_')}"; filename*=UTF-8''${encoded}`
}

/**
 * Stays one chunk ahead of the client. So an error in the first chunk still gets an error status, and the last bytes are
 * sent only after the source has passed all its checks.
 */
async function readAhead(
  source: ReadableStream<Uint8Array>,
  onFailure: (error: unknown) => void,
): Promise<ReadableStream<Uint8Array>> {
  const reader = source.getReader()
  let next = await reader.read()
  const pull = async (controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> => {
    if (next.done) return controller.close()
    const chunk = next.value
    next = await reader.read().catch((error: unknown) => {
      onFailure(error)
      throw error
    })
    controller.enqueue(chunk)
  }
  // Without a queue, the stream fails only during a read. At other times, Hono would append the error to the body.
  return new ReadableStream({ pull, cancel: (reason) => reader.cancel(reason) }, { highWaterMark: 0 })
}
