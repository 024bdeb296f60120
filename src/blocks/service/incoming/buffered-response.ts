import type { OutgoingHttpHeaders, ServerResponse } from 'node:http'
import { concatBytes, utf8 } from '../../../foundation/bytes.ts'
import { withResolvers } from '../../../foundation/with-resolvers.ts'
import type { StoredResponse } from './response-store.ts'

type Written = string | Uint8Array | (() => void) | null | undefined

/** A list holds either alternating names and values, or name-value pairs. */
type Headers = OutgoingHttpHeaders | readonly (string | readonly [string, string | readonly string[]])[]

/** Buffers everything that is written to a Node.js response, so that it can be stored before any of it is sent. */
export class BufferedResponse {
  readonly #response: ServerResponse
  readonly #chunks: Uint8Array[] = []
  readonly #ended = withResolvers<void>()
  readonly #original: Pick<ServerResponse, 'write' | 'end' | 'writeHead'>

  constructor(response: ServerResponse) {
    this.#response = response
    this.#original = { write: response.write, end: response.end, writeHead: response.writeHead }
    const append = (chunk: Written, ...rest: readonly unknown[]): void => {
      const encoding = rest.find((each) => typeof each === 'string') as BufferEncoding | undefined
      if (typeof chunk === 'string')
        this.#chunks.push(encoding === undefined ? utf8(chunk) : Buffer.from(chunk, encoding))
      // The handler may reuse its buffer once the callback has run.
      else if (chunk instanceof Uint8Array) this.#chunks.push(new Uint8Array(chunk))
      const done = [chunk, ...rest].find((each) => typeof each === 'function') as (() => void) | undefined
      if (done !== undefined) queueMicrotask(done)
    }
    response.write = (chunk: Written, ...rest: readonly unknown[]) => {
      append(chunk, ...rest)
      return true
    }
    response.end = (chunk?: Written, ...rest: readonly unknown[]) => {
      append(chunk, ...rest)
      this.#ended.resolve()
      return response
    }
    response.writeHead = (status: number, ...rest: readonly unknown[]) => {
      response.statusCode = status
      const headers = rest.find((each) => typeof each === 'object') as Headers | undefined
      if (Array.isArray(headers)) setList(response, headers)
      else {
        for (const [name, value] of Object.entries(headers ?? {}))
          if (value !== undefined) response.setHeader(name, value)
      }
      return response
    }
  }

  /** Resolves when the handler has ended the response. */
  get ended(): Promise<void> {
    return this.#ended.promise
  }

  get content(): StoredResponse {
    const headers = Object.entries(this.#response.getHeaders()).flatMap(([name, value]) =>
      [value ?? []].flat().map((each) => [name, String(each)] as const),
    )
    return { status: this.#response.statusCode, headers, body: concatBytes(this.#chunks) }
  }

  /** Sends the buffered response, or `instead` if it is provided. */
  send(instead?: StoredResponse): void {
    const { body } = instead ?? this.content
    this.release()
    if (instead !== undefined) {
      for (const name of this.#response.getHeaderNames()) this.#response.removeHeader(name)
      this.#response.statusCode = instead.status
      for (const [name, value] of instead.headers) this.#response.appendHeader(name, value)
    }
    this.#response.end(body)
  }

  /** Stops buffering by restoring the original methods of the response. */
  release(): void {
    Object.assign(this.#response, this.#original)
  }
}

/** Follows Node.js: the list replaces earlier headers of the same names, and may repeat a name. */
function setList(response: ServerResponse, list: readonly unknown[]): void {
  const flat = (Array.isArray(list[0]) ? list.flat(1) : list) as readonly (string | readonly string[])[]
  const names = flat.filter((_, i) => i % 2 === 0).map(String)
  for (const name of names) response.removeHeader(name)
  for (const [i, name] of names.entries()) response.appendHeader(name, flat[2 * i + 1]!)
}

/** Resolves with the status once the response has been sent or its connection has closed. */
export function statusOf(response: ServerResponse): Promise<number> {
  const { promise, resolve } = withResolvers<number>()
  const end = (): void => resolve(response.statusCode)
  if (response.writableFinished || response.destroyed) end()
  else response.once('close', end)
  return promise
}
