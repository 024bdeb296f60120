import { unreachable } from '../../../foundation/assert.ts'
import type { NodeId } from '../../../foundation/ids.ts'
import {
  type Certificate,
  type PbftMessage,
  type Signatures,
  statementOf,
  statementOfChange,
} from '../../../protocols/pbft/message.ts'
import type { ByzantineMessages } from './forger.ts'

/** The PBFT messages that only a Byzantine node would send. */
export class PbftByzantineMessages implements ByzantineMessages<PbftMessage> {
  readonly #self: NodeId
  readonly #nodes: readonly NodeId[]
  readonly #signatures: Signatures

  constructor(self: NodeId, nodes: readonly NodeId[], signatures: Signatures) {
    this.#self = self
    this.#nodes = nodes
    this.#signatures = signatures
  }

  sign(message: PbftMessage): PbftMessage {
    switch (message.type) {
      case 'propose':
      case 'prepare':
      case 'commit': {
        // In PBFT, a proposal also counts as the primary's prepare vote, so it is signed as a `prepare`.
        const statement = statementOf(message.type === 'commit' ? 'commit' : 'prepare', message)
        return { ...message, signature: this.#signatures.sign(statement) }
      }
      case 'view-change': {
        const change = { ...message.change, node: this.#self }
        const signature = this.#signatures.sign(statementOfChange(change))
        return { ...message, change: { ...change, signature } }
      }
      // Leave these messages unchanged: they carry no signature of their sender, only signatures of other nodes.
      case 'new-view':
      case 'ask':
      case 'decided':
        return message
      default:
        return unreachable(message)
    }
  }

  invent(message: PbftMessage, value: string): readonly PbftMessage[] {
    if (!('signature' in message)) return []
    const { view, place, signature } = message
    // Forges a quorum certificate by presenting the received message's signature as the signature of every node.
    const certificate = (of: Pick<Certificate, 'view' | 'place'>): Certificate => ({
      ...of,
      value,
      signatures: this.#nodes.map((node) => [node, signature]),
    })
    const next = view + 1
    const changes = (prepared: readonly Certificate[]) =>
      this.#nodes.map((node) => ({ node, view: next, prepared, signature }))
    return [
      this.sign({ type: 'propose', view, place, value, signature }),
      { type: 'decided', certificate: certificate({ view, place }) },
      { type: 'decided', certificate: certificate({ view, place: place + 1 }) },
      { type: 'new-view', view: next, changes: changes([]) },
      { type: 'new-view', view: next, changes: changes([certificate({ view, place })]) },
      { type: 'view-change', change: changes([certificate({ view, place })])[0]! },
    ]
  }
}
