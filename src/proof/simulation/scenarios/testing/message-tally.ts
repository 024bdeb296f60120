import type { Envelope } from '../../../../cluster/wire/envelope/envelope.ts'
import { readEnvelopes } from '../../../../cluster/wire/envelope/envelope-reader.ts'
import { EnvelopeWriter } from '../../../../cluster/wire/envelope/envelope-writer.ts'
import type { GroupId, NodeId } from '../../../../foundation/ids.ts'
import type { Message } from '../../../../protocols/raft/message.ts'
import type { Endpoint, Network } from '../../../../runtime/network.ts'
import type { Runtime } from '../../../../runtime/runtime.ts'

export type MessageKind = Message['type']

/** The request kinds. All other kinds are responses. */
const requestKinds: readonly MessageKind[] = [
  'vote-request',
  'append-request',
  'heartbeat',
  'snapshot-chunk',
  'timeout-now',
]

/** Decides whether to drop a Raft message. If it was batched with other messages, those are still delivered. */
export type Loss = (from: NodeId, to: Endpoint, group: GroupId) => boolean

/** The delay for a network message that carries this Raft message; 0 for none. */
export type Slowness = (from: NodeId, to: Endpoint, message: Message) => number

/**
 * Counts the messages between nodes by kind, and can delay or drop some. It wraps a node's runtime.
 *
 * ```ts
 * const tally = new MessageTally()
 * openNode(tally.watch(runtime, id), options, done)
 * tally.requests() // since the last `reset`
 * ```
 */
export class MessageTally {
  readonly #counts = new Map<MessageKind, number>()
  #bytes = 0
  #slowness: Slowness | undefined
  #loss: Loss | undefined

  /** Counts the Raft messages of these kinds, or of all kinds by default. */
  count(...kinds: readonly MessageKind[]): number {
    let sum = 0
    for (const [kind, count] of this.#counts) if (kinds.length === 0 || kinds.includes(kind)) sum += count
    return sum
  }

  requests(): number {
    return this.count(...requestKinds)
  }

  /** Bytes of whole messages between nodes. */
  get bytes(): number {
    return this.#bytes
  }

  reset(): void {
    this.#counts.clear()
    this.#bytes = 0
  }

  /** Sets the function that delays Raft messages sent from now on. Undefined removes it. */
  slowDown(slowness: Slowness | undefined): void {
    this.#slowness = slowness
  }

  /** Sets the function that selects Raft messages to drop from now on. Undefined removes it. */
  lose(loss: Loss | undefined): void {
    this.#loss = loss
  }

  watch(runtime: Runtime, id: NodeId): Runtime {
    const { network } = runtime
    const watched: Network = {
      onMessage: (handler) => network.onMessage(handler),
      onDisconnect: (handler) => network.onDisconnect(handler),
      onMemberConnection: (handler) => network.onMemberConnection?.(handler),
      connect: (address) => network.connect(address),
      disconnect: (to) => network.disconnect(to),
      setPeers: (peers, gone) => network.setPeers(peers, gone),
      isReachable: (to) => network.isReachable(to),
      send: (to, message) => {
        const left = this.#loss === undefined ? message : without(message, id, to, this.#loss)
        if (left.length === 0) return 'accepted'
        const delayMs = this.#look(id, to, left)
        if (delayMs === 0) return network.send(to, left)
        runtime.timer(delayMs, () => network.send(to, left))
        return 'accepted'
      },
    }
    return {
      clock: runtime.clock,
      random: runtime.random,
      disk: runtime.disk,
      network: watched,
      timer: (delayMs, fire) => runtime.timer(delayMs, fire),
      soon: (run, isQuiet) => runtime.soon(run, isQuiet),
      abort: (reason) => runtime.abort(reason),
    }
  }

  #look(from: NodeId, to: Endpoint, bytes: Uint8Array): number {
    let delayMs = 0
    let isBetweenNodes = false
    readEnvelopes(bytes, (envelope: Envelope) => {
      if (envelope.type !== 'raft') return
      isBetweenNodes = true
      const { message } = envelope
      this.#counts.set(message.type, (this.#counts.get(message.type) ?? 0) + 1)
      delayMs = Math.max(delayMs, this.#slowness?.(from, to, message) ?? 0)
    })
    if (isBetweenNodes) this.#bytes += bytes.length
    return delayMs
  }
}

function without(bytes: Uint8Array, from: NodeId, to: Endpoint, loss: Loss): Uint8Array {
  const writer = new EnvelopeWriter()
  readEnvelopes(bytes, (envelope) => {
    if (envelope.type !== 'raft' || !loss(from, to, envelope.group)) writer.add(envelope)
  })
  return writer.take()
}
