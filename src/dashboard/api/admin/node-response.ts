import type { ServerResponse } from 'node:http'
import { pipeline, Readable } from 'node:stream'

/** Returns a download as a stream, because it may not fit into memory, and any other body as bytes. */
export const nodeResponseBody = async (response: Response): Promise<Buffer | Readable> =>
  response.body !== null && response.headers.has('content-disposition')
    ? Readable.fromWeb(response.body)
    : Buffer.from(await response.arrayBuffer())

export async function writeResponse(result: Response, response: ServerResponse): Promise<void> {
  const body = await nodeResponseBody(result)
  // Other middleware, such as a timeout, may have responded meanwhile.
  if (response.headersSent) return void (Buffer.isBuffer(body) || body.destroy())
  response.statusCode = result.status
  for (const [name, value] of result.headers) response.setHeader(name, value)
  if (Buffer.isBuffer(body)) response.end(body)
  // The route logs a failed download, and `pipeline` cuts the connection.
  else pipeline(body, response, () => undefined)
}
