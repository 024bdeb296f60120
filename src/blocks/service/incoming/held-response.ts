import type { OutgoingHttpHeaders, ServerResponse } from 'node:http'
import { concatBytes, utf8 } from '../../../foundation/bytes.ts'
import { withResolvers } from '../../../foundation/with-resolvers.ts'
import type { KeptAnswer } from './kept-answers.ts'

type Written = string | Uint8Array | (() => void) | null | undefined

/** A list has names and values in turn, or pairs of them. */
type Headers = OutgoingHttpHeaders | readonly (string | readonly [string, string | readonly string[]])[]

/** An answer of Node's server that is complete before any of it is sent, so that it can be kept first. */
export class HeldResponse {
  readonly #response: ServerResponse
  readonly #chunks: Uint8Array[] = []
  readonly #ended = withResolvers<void>()
  readonly #own: Pick<ServerResponse, 'write' | 'end' | 'writeHead'>

  constructor(response: ServerResponse) {
    this.#response = response
    this.#own = { write: response.write, end: response.end, writeHead: response.writeHead }
    const take = (chunk: Written, ...rest: readonly unknown[]): void => {
      const encoding = rest.find((each) => typeof each === 'string') as BufferEncoding | undefined
      if (typeof chunk === 'string')
        this.#chunks.push(encoding === undefined ? utf8(chunk) : Buffer.from(chunk, encoding))
      // The handler may reuse its buffer once the callback has run.
      else if (chunk instanceof Uint8Array) this.#chunks.push(new Uint8Array(chunk))
      const done = [chunk, ...rest].find((each) => typeof each === 'function') as (() => void) | undefined
      if (done !== undefined) queueMicrotask(done)
    }
    response.write = (chunk: Written, ...rest: readonly unknown[]) => {
      take(chunk, ...rest)
      return true
    }
    response.end = (chunk?: Written, ...rest: readonly unknown[]) => {
      take(chunk, ...rest)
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

  /** Resolves when the answer is complete. */
  get ended(): Promise<void> {
    return this.#ended.promise
  }

  get answer(): KeptAnswer {
    const headers = Object.entries(this.#response.getHeaders()).flatMap(([name, value]) =>
      [value ?? []].flat().map((each) => [name, String(each)] as const),
    )
    return { status: this.#response.statusCode, headers, body: concatBytes(this.#chunks) }
  }

  /** Sends what was held, or another answer in its place. */
  send(instead?: KeptAnswer): void {
    const { body } = instead ?? this.answer
    this.release()
    if (instead !== undefined) {
      for (const name of this.#response.getHeaderNames()) this.#response.removeHeader(name)
      this.#response.statusCode = instead.status
      for (const [name, value] of instead.headers) this.#response.appendHeader(name, value)
    }
    this.#response.end(body)
  }

  /** The response is as it was. */
  release(): void {
    Object.assign(this.#response, this.#own)
  }
}

/** As Node has it: what was set before makes way, and a name may come several times. */
function setList(response: ServerResponse, list: readonly unknown[]): void {
  const flat = (Array.isArray(list[0]) ? list.flat(1) : list) as readonly (string | readonly string[])[]
  const names = flat.filter((_, i) => i % 2 === 0).map(String)
  for (const name of names) response.removeHeader(name)
  for (const [i, name] of names.entries()) response.appendHeader(name, flat[2 * i + 1]!)
}

/** Resolves when the answer is sent, or its connection is gone. */
export function statusOf(response: ServerResponse): Promise<number> {
  const { promise, resolve } = withResolvers<number>()
  const end = (): void => resolve(response.statusCode)
  if (response.writableFinished || response.destroyed) end()
  else response.once('close', end)
  return promise
}
