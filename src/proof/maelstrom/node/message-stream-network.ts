import { type Endpoint, endpoint, type Network, type SendOutcome } from '../../../runtime/network.ts'
import type { Body } from '../protocol/message.ts'

export interface MessageStreamOptions {
  readonly self: string
  /**
   * The names of all nodes, in the order of the `init` message. A node's Dure id is its 1-based position in this list.
   */
  readonly nodes: readonly string[]
  /** The node's incarnation number, which increases with every start. */
  readonly life: number
  /** Sends a message body to the node `dest`. Returns false if the output buffer is full. */
  readonly send: (dest: string, body: Body) => boolean
}

/** The `type` in the body of Maelstrom messages that carry traffic between Dure nodes. */
const PEER_MESSAGE = 'dure'

/**
 * The network of a node that communicates only through a stream of Maelstrom messages.
 *
 * ```json
 * {"src": "n1", "dest": "n2", "body": {"type": "dure", "from_life": 17, "to_life": 12, "bytes": "…"}}
 * ```
 *
 * Dure nodes expect a network to behave like connections: when a peer restarts, the messages in flight to it are lost,
 * and the sender is notified. To emulate that, each start of a node (its life) has a number, and each message names the
 * receiver's life. The receiver drops a message meant for an earlier life, and replies with an empty message that
 * carries its current number.
 */
export class MessageStreamNetwork implements Network {
  readonly #options: MessageStreamOptions
  readonly #lives = new Map<string, number>()
  readonly #ids: ReadonlyMap<string, Endpoint>
  #onMessage: (from: Endpoint, message: Uint8Array) => void = () => {}
  #onDisconnect: (from: Endpoint) => void = () => {}

  constructor(options: MessageStreamOptions) {
    this.#options = options
    this.#ids = new Map(options.nodes.map((node, i) => [node, endpoint(i + 1)]))
    for (const node of options.nodes) if (node !== options.self) this.#greet(node)
  }

  /** Handles a message of type `dure` from the peer `src`. */
  receive(src: string, body: Body): void {
    const from = this.#ids.get(src)
    const { from_life: fromLife, to_life: toLife, bytes } = body
    if (from === undefined || typeof fromLife !== 'number' || typeof bytes !== 'string') return
    const known = this.#lives.get(src)
    if (known !== undefined && fromLife < known) return
    this.#lives.set(src, fromLife)
    if (known !== undefined && fromLife > known) this.#onDisconnect(from)
    if (toLife !== this.#options.life) this.#greet(src)
    if (toLife !== 0 && toLife !== this.#options.life) return
    if (bytes !== '') this.#onMessage(from, new Uint8Array(Buffer.from(bytes, 'base64')))
  }

  onMessage(handler: (from: Endpoint, message: Uint8Array) => void): void {
    this.#onMessage = handler
  }

  onDisconnect(handler: (from: Endpoint) => void): void {
    this.#onDisconnect = handler
  }

  send(to: Endpoint, message: Uint8Array): SendOutcome {
    const dest = this.#options.nodes[to - 1]
    if (dest === undefined) return 'unreachable'
    const { buffer, byteOffset, byteLength } = message
    return this.#send(dest, Buffer.from(buffer, byteOffset, byteLength).toString('base64'))
      ? 'accepted'
      : 'full'
  }

  /** Unsupported: a node on a message stream can communicate only with its peers. */
  connect(): Endpoint {
    throw new Error('a node on a stream of messages has no other connections')
  }

  disconnect(): void {}

  setPeers(): void {}

  /**
   * Returns true once any message has arrived from the peer. The result never reverts to false, because the message
   * stream does not report disconnects.
   */
  isReachable(to: Endpoint): boolean {
    return this.#lives.has(this.#options.nodes[to - 1] ?? '')
  }

  #greet(dest: string): void {
    this.#send(dest, '')
  }

  #send(dest: string, bytes: string): boolean {
    const { life, send } = this.#options
    return send(dest, { type: PEER_MESSAGE, from_life: life, to_life: this.#lives.get(dest) ?? 0, bytes })
  }
}

export const isPeerMessage = (body: Body): boolean => body.type === PEER_MESSAGE
