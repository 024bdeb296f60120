import { MalformedMessage } from './malformed-message.ts'

/**
 * A message between nodes, sent as one JSON object per line.
 *
 * ```json
 * {"src": "c1", "dest": "n1", "body": {"type": "echo", "msg_id": 1, "echo": "hello"}}
 * ```
 */
export interface Message {
  readonly src: string
  readonly dest: string
  readonly body: Body
}

/**
 * The body of a Maelstrom message. Messages from or to clients and services have a `type` that names the request or
 * response. Between nodes, a body may hold anything.
 */
export interface Body {
  readonly type?: unknown
  /** The message's id, unique per sender. Its presence requests a reply. */
  readonly msg_id?: unknown
  /** In a response, the `msg_id` of the request that it responds to. */
  readonly in_reply_to?: unknown
  readonly [name: string]: unknown
}

/**
 * Reports which nodes and clients exist, so that a message's `src` field can be validated. `src` may name a sender
 * other than the node that wrote the message, because a forwarded message keeps its original `src`.
 */
export interface Senders {
  knows(name: string): boolean
  isClient(name: string): boolean
}

/** Parses a line that a node wrote. Throws `MalformedMessage`, which says what was expected. */
export function parseMessage(line: string, node: string, senders: Senders): Message {
  const expected = `{"src": "${node}", "dest": "…", "body": {"type": "…", …}} on a line of its own`
  let message: unknown
  try {
    message = JSON.parse(line)
  } catch (error) {
    throw new MalformedMessage(node, line, expected, `it is not JSON (${(error as Error).message})`)
  }
  if (!isObject(message)) throw new MalformedMessage(node, line, expected, 'it is not an object')
  const { src, dest, body } = message
  const wrong =
    typeof src !== 'string'
      ? '"src" is not a string'
      : typeof dest !== 'string'
        ? '"dest" is not a string'
        : !isObject(body)
          ? '"body" is not an object'
          : wrongSource(src, node, body.in_reply_to !== undefined, senders)
  if (wrong !== undefined) throw new MalformedMessage(node, line, expected, wrong)
  return { src: src as string, dest: dest as string, body: body as Body }
}

function wrongSource(src: string, node: string, isAnswer: boolean, senders: Senders): string | undefined {
  if (src === node) return undefined
  if (!senders.knows(src)) return `"src" is ${JSON.stringify(src)}, and no node or client has that name`
  // Detect a common bug in tested programs: copying the request's "src" into the response.
  if (isAnswer && senders.isClient(src))
    return `"src" is ${JSON.stringify(src)}, a client, and clients send no responses`
  return undefined
}

const isObject = (value: unknown): value is Record<string, unknown> =>
  typeof value === 'object' && value !== null && !Array.isArray(value)
