import { assert } from '../../foundation/assert.ts'
import { type Branded, NODE_ID_MAX, type NodeId } from '../../foundation/ids.ts'

/**
 * A ballot number. Higher ballots win, and no two nodes use the same number. 0 means "no ballot" and is lower than any
 * real one.
 */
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
  /** The Paxos phase 1 request. It asks for a promise that covers all log positions from `from` on. */
  | { readonly type: 'prepare'; readonly ballot: Ballot; readonly from: number }
  | { readonly type: 'promise'; readonly ballot: Ballot; readonly accepted: readonly Accepted[] }
  /** The Paxos phase 2 request. It asks acceptors to accept `value` at log position `place`. */
  | { readonly type: 'accept'; readonly ballot: Ballot; readonly place: number; readonly value: string }
  | { readonly type: 'accepted'; readonly ballot: Ballot; readonly place: number }
  /** The acceptor has promised a higher ballot. */
  | { readonly type: 'refused'; readonly promised: Ballot }
  | { readonly type: 'decided'; readonly place: number; readonly value: string }
  | { readonly type: 'heartbeat'; readonly ballot: Ballot; readonly next: number }
  /** Sent by a lagging node, to request the decided values from log position `next` on. */
  | { readonly type: 'behind'; readonly next: number }

/** An acceptor's durable state. */
export interface PaxosSaved {
  readonly promised: Ballot
  readonly accepted: readonly Accepted[]
}

/** The no-op with which a new leader fills a gap in the log. */
export const emptyValue = ''
