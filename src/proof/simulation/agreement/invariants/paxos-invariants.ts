import type { NodeId } from '../../../../foundation/ids.ts'
import type { Ballot, PaxosSaved } from '../../../../protocols/paxos/message.ts'
import type { SavedInvariants } from './saved-invariants.ts'

type Votes = Map<Ballot, { readonly value: string; readonly voters: Set<NodeId> }>

/**
 * Checks the acceptors' saved state against two invariants of Paxos Made Simple, section 2.2. P1a: an acceptor accepts
 * no ballot below the one that it promised. P2a: once a value is chosen, every accepted higher ballot has that value.
 */
export function paxosInvariants(nodes: number): SavedInvariants<PaxosSaved> {
  const places: Votes[] = []
  return (node, { promised, accepted }, before) => {
    if (promised < (before?.promised ?? 0)) return 'a promise is never withdrawn'
    for (const { place, ballot, value } of accepted) {
      const votes: Votes = (places[place] ??= new Map())
      const vote = votes.get(ballot) ?? { value, voters: new Set() }
      if (vote.value !== value) return 'a ballot has one value per slot'
      if (vote.voters.has(node)) continue
      if (ballot < promised) return 'an acceptor refuses ballots below its promise'
      votes.set(ballot, vote)
      vote.voters.add(node)
      if (isChosenReplaced(votes, nodes)) return 'higher ballots keep the value that a majority has accepted'
    }
    return undefined
  }
}

const isChosenReplaced = (votes: Votes, nodes: number): boolean =>
  [...votes].some(
    ([ballot, { value, voters }]) =>
      voters.size > nodes / 2 && [...votes].some(([later, other]) => later > ballot && other.value !== value),
  )
