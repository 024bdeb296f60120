import type { NodeId } from '../../foundation/ids.ts'

/** A digital signature: only the signer can create it, and any node can verify it. */
export type Signature = string

export interface Signatures {
  sign(statement: string): Signature
  isValid(signer: NodeId, statement: string, signature: Signature): boolean
}

/** What nodes vote for: a value at a log position, in a view. */
export interface Proposal {
  readonly view: number
  readonly place: number
  readonly value: string
}

export type Phase = 'prepare' | 'commit'

/**
 * A quorum's signatures on one proposal. It proves the vote to any node, because Byzantine nodes cannot forge
 * signatures.
 */
export interface Certificate extends Proposal {
  readonly signatures: readonly (readonly [signer: NodeId, signature: Signature])[]
}

/**
 * The message with which a node abandons the current view (leader term). It lists the proposals that the node has
 * prepared, because any of them may have been decided.
 */
export interface ViewChange {
  readonly node: NodeId
  readonly view: number
  readonly prepared: readonly Certificate[]
  readonly signature: Signature
}

export type PbftMessage =
  /** The pre-prepare message from the view's primary. Its signature counts as its prepare vote. */
  | ({ readonly type: 'propose'; readonly signature: Signature } & Proposal)
  | ({ readonly type: Phase; readonly signature: Signature } & Proposal)
  | { readonly type: 'view-change'; readonly change: ViewChange }
  /**
   * Sent by the primary of the new view. `changes` holds the view-change messages of a quorum, which determine the
   * values that must be proposed again.
   */
  | { readonly type: 'new-view'; readonly view: number; readonly changes: readonly ViewChange[] }
  /** Requests the decisions from position `next` on, and any view later than `view`. */
  | { readonly type: 'ask'; readonly next: number; readonly view: number }
  | { readonly type: 'decided'; readonly certificate: Certificate }

/** A node's durable state, which keeps it from voting twice. */
export interface PbftSaved {
  readonly view: number
  readonly isChanging: boolean
  readonly required: readonly (readonly [place: number, value: string])[]
  readonly accepted: readonly (readonly [place: number, value: string])[]
  readonly prepared: readonly Certificate[]
}

/** The no-op with which a new primary fills a gap in the log. */
export const emptyValue = ''

export const statementOf = (phase: Phase, { view, place, value }: Proposal): string =>
  JSON.stringify([phase, view, place, value])

export const statementOfChange = ({ view, prepared }: Pick<ViewChange, 'view' | 'prepared'>): string =>
  JSON.stringify(['view-change', view, prepared])
