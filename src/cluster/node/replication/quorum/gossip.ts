import { text, utf8 } from '../../../../foundation/bytes.ts'
import { DureError } from '../../../../foundation/errors.ts'
import type { NodeId } from '../../../../foundation/ids.ts'
import type { StoredRow } from '../../../../ports/key-value/key-value-store.ts'
import {
  type Liveness,
  Swim,
  type SwimEvent,
  type SwimMessage,
  TICK_MS,
} from '../../../../protocols/gossip/swim.ts'
import type { Runtime, Timer } from '../../../../runtime/runtime.ts'
import type { Keyspaces } from '../../state-machine/catalog/keyspaces.ts'
import type { Peers } from './peers.ts'
import { absentReplicaRow } from './replica-codec.ts'
import { replicaRequest } from './replica-request.ts'

interface GossipDependencies {
  readonly runtime: Runtime
  readonly self: NodeId
  readonly allMembers: () => readonly NodeId[]
  readonly keyspaces: Keyspaces
  readonly peers: Peers
}

export interface MemberLiveness {
  readonly node: NodeId
  readonly liveness: Liveness
}

/**
 * Runs the SWIM gossip protocol while the cluster has a leaderless keyspace. Gossip lets a node notice, without sending
 * any request, that a peer has failed or recovered. Requests then skip a failed peer, and anti-entropy starts when the
 * peer returns.
 */
export class Gossip {
  readonly #dependencies: GossipDependencies
  #swim: Swim | undefined
  #timer: Timer | undefined
  #isClosed = false

  constructor(dependencies: GossipDependencies) {
    this.#dependencies = dependencies
    this.start()
  }

  get members(): MemberLiveness[] {
    return [...(this.#swim?.view ?? [])].map(([node, { liveness }]) => ({ node, liveness }))
  }

  start(): void {
    const { runtime, self, allMembers, keyspaces } = this.#dependencies
    if (this.#isClosed || keyspaces.all.size === 0) return
    this.#timer ??= runtime.timer(TICK_MS, () => {
      this.#timer = undefined
      this.start()
      this.#swim ??= new Swim(self, () => runtime.random.next())
      this.#step({ type: 'members', members: allMembers() })
      this.#step({ type: 'tick' })
    })
  }

  /** Passes the gossip messages from another node to the SWIM protocol. Throws `protocol` if one is malformed. */
  receive(rows: readonly StoredRow[]): void {
    for (const { value } of rows) this.#step({ type: 'received', message: decodeMessage(value) })
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
  }

  #step(event: SwimEvent): void {
    const { peers } = this.#dependencies
    for (const effect of this.#swim?.step(event) ?? []) {
      if (effect.type === 'send') {
        const row = { ...absentReplicaRow(new Uint8Array(0)), value: utf8(JSON.stringify(effect.message)) }
        peers.sendUnreliable(effect.to, replicaRequest('gossip', [row]))
      }
      // Gossip alone never marks a node as unreachable. It only triggers a direct check.
      else peers.check(effect.node)
    }
  }
}

function decodeMessage(bytes: Uint8Array): SwimMessage {
  try {
    const message = JSON.parse(text(bytes)) as SwimMessage
    const numbers = message.rumours.flatMap(({ node, incarnation }) => [node, incarnation])
    if (message.kind === 'ping' || message.kind === 'ack') numbers.push(message.probe.sequence)
    if (numbers.every(Number.isSafeInteger)) return message
  } catch {
    // Invalid JSON is reported by the error below.
  }
  throw new DureError('protocol', 'a node sent a malformed gossip message')
}
