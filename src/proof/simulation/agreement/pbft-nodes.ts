import type { NodeId } from '../../../foundation/ids.ts'
import {
  emptyValue,
  type PbftMessage,
  type PbftSaved,
  type Signature,
  type Signatures,
} from '../../../protocols/pbft/message.ts'
import { Pbft } from '../../../protocols/pbft/pbft.ts'
import { byzantineNodesMax } from '../../../protocols/pbft/quorum.ts'
import { pbftInvariants } from './invariants/pbft-invariants.ts'
import { PbftByzantineMessages } from './pbft-byzantine-messages.ts'
import type { LogProtocol } from './run-log.ts'

/** Creates the PBFT nodes for one simulation run. They share a `Notary`, which simulates their signatures. */
export function pbftNodes(): LogProtocol<PbftMessage, PbftSaved> {
  const notary = new Notary()
  return {
    make(self, nodes, _runtime, saved) {
      const signatures = notary.for(self)
      return new Pbft({ self, nodes, signatures, viewChangeTimeoutMs: 200, retransmitMs: 270 }, saved)
    },
    emptyValue,
    invariants: pbftInvariants,
    downMax: byzantineNodesMax,
    byzantineNodesMax: byzantineNodesMax,
    lies: (self, nodes) => new PbftByzantineMessages(self, nodes, notary.for(self)),
  }
}

/** Simulates unforgeable signatures by recording which node signed what. Each node can sign only for itself. */
class Notary {
  readonly #signed = new Map<string, Signature>()

  for(signer: NodeId): Signatures {
    return {
      sign: (statement) => {
        const key = `${signer} ${statement}`
        return this.#signed.getOrInsertComputed(key, () => `${signer}/${this.#signed.size}`)
      },
      isValid: (by, statement, signature) => this.#signed.get(`${by} ${statement}`) === signature,
    }
  }
}
