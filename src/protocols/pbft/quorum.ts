import type { NodeId } from '../../foundation/ids.ts'
import {
  type Certificate,
  type Phase,
  type Signatures,
  statementOf,
  statementOfChange,
  type ViewChange,
} from './message.ts'

/** The number of Byzantine nodes that can be tolerated (f). */
export const byzantineNodesMax = (nodes: number): number => Math.floor((nodes - 1) / 3)

/** Quorum sizes and certificate checks. Any two quorums share an honest node. */
export class Quorum {
  readonly #nodes: readonly NodeId[]
  readonly #signatures: Signatures

  constructor(nodes: readonly NodeId[], signatures: Signatures) {
    this.#nodes = nodes
    this.#signatures = signatures
  }

  get size(): number {
    return Math.ceil((this.#nodes.length + byzantineNodesMax(this.#nodes.length) + 1) / 2)
  }

  /** f + 1: any set of this size contains an honest node. */
  get weakQuorumSize(): number {
    return byzantineNodesMax(this.#nodes.length) + 1
  }

  primaryOf(view: number): NodeId {
    return this.#nodes[view % this.#nodes.length]!
  }

  isCertified(phase: Phase, certificate: Certificate): boolean {
    const statement = statementOf(phase, certificate)
    const signers = new Set<NodeId>()
    for (const [signer, signature] of certificate.signatures) {
      if (this.#signatures.isValid(signer, statement, signature)) signers.add(signer)
    }
    return signers.size >= this.size
  }

  isValidChange(change: ViewChange): boolean {
    return (
      this.#signatures.isValid(change.node, statementOfChange(change), change.signature) &&
      change.prepared.every(
        (certificate) => certificate.view < change.view && this.isCertified('prepare', certificate),
      )
    )
  }

  isValidNewView(view: number, changes: readonly ViewChange[]): boolean {
    const valid = changes.filter((change) => change.view === view && this.isValidChange(change))
    return new Set(valid.map(({ node }) => node)).size >= this.size && valid.length === changes.length
  }
}

/**
 * Returns the values that a new view's primary must propose again, by log position. Each is the value prepared in the
 * highest view, or the no-op `emptyValue` if none was prepared.
 */
export function requiredBy(changes: readonly ViewChange[], emptyValue: string): Map<number, string> {
  const newest = new Map<number, Certificate>()
  for (const certificate of changes.flatMap(({ prepared }) => prepared)) {
    const known = newest.get(certificate.place)
    if (known === undefined || known.view < certificate.view) newest.set(certificate.place, certificate)
  }
  const count = Math.max(0, ...[...newest.keys()].map((place) => place + 1))
  return new Map(Array.from({ length: count }, (_, place) => [place, newest.get(place)?.value ?? emptyValue]))
}
