import { assert } from '../../foundation/assert.ts'
import { type Branded, NODE_ID_MAX, type NodeId } from '../../foundation/ids.ts'

/** A ballot number. Higher ballots win, and no two nodes use the same one. 0 is below all of them. */
export type Ballot = Branded<number, 'Ballot'>

export const noBallot = 0 as Ballot

/** Returns a ballot number that belongs to this node and is higher than `other`. */
export function ballotAbove(other: Ballot, self: NodeId): Ballot {
  const round = Math.floor(other / (NODE_ID_MAX + 1)) + 1
  const ballot = round * (NODE_ID_MAX + 1) + self
  assert(ballot > other && Number.isSafeInteger(ballot), 'ballots go up')
  return ballot as Ballot
}

/** The latest value that an acceptor has accepted at a log position. */
export interface Accepted {
  readonly place: number
  readonly ballot: Ballot
  readonly value: string
}

export type PaxosMessage =
  /** Phase 1, for all positions starting at `from`. */
  | { readonly type: 'prepare'; readonly ballot: Ballot; readonly from: number }
  | { readonly type: 'promise'; readonly ballot: Ballot; readonly accepted: readonly Accepted[] }
  /** Phase 2, for one position. */
  | { readonly type: 'accept'; readonly ballot: Ballot; readonly place: number; readonly value: string }
  | { readonly type: 'accepted'; readonly ballot: Ballot; readonly place: number }
  /** The acceptor has promised a higher ballot. */
  | { readonly type: 'refused'; readonly promised: Ballot }
  | { readonly type: 'decided'; readonly place: number; readonly value: string }
  | { readonly type: 'heartbeat'; readonly ballot: Ballot; readonly next: number }
  /** The sender has missed the decisions from this position on. */
  | { readonly type: 'behind'; readonly next: number }

/** An acceptor's durable state. */
export interface PaxosSaved {
  readonly promised: Ballot
  readonly accepted: readonly Accepted[]
}

/** The no-op with which a new leader fills a gap in the log. */
export const emptyValue = ''
