import type { z } from 'zod'
import type { Message } from '../protocol/message.ts'

/** A request type and the schema of its response. */
export interface Rpc<Reply> {
  readonly type: string
  /** The expected response body, for error messages: `{"type": "read_ok", "value": …}`. */
  readonly expected: string
  readonly reply: z.ZodType<Reply>
}

/** Thrown when a node responds to a request with an error, or does not respond in time. */
export class RpcError extends Error {
  override readonly name = 'RpcError'
  readonly code: string
  readonly isDefinite: boolean

  constructor(code: string, isDefinite: boolean, text: string) {
    super(text)
    this.code = code
    this.isDefinite = isDefinite
  }
}

/** Thrown when a node's response does not match the response schema of the request. */
export class MalformedReply extends Error {
  override readonly name = 'MalformedReply'
  /** The responding node, which differs from the requested one if the request was forwarded. */
  readonly node: string
  /** Describes the request, the response, and the expected response. */
  readonly details: string

  constructor(rpc: Rpc<unknown>, request: Message, reply: Pick<Message, 'src' | 'body'>, because: string) {
    super(`${reply.src} sent an invalid response: ${because}.`)
    this.details =
      `  asked      ${JSON.stringify(request.body)}\n  answered   ${JSON.stringify(reply.body)}\n` +
      `  expected   ${rpc.expected}`
    this.node = reply.src
  }
}
