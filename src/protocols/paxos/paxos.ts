import { unreachable } from '../../foundation/assert.ts'
import type { NodeId } from '../../foundation/ids.ts'
import type { CoreEffect, CoreEvent, LeadershipView, LogCore } from '../core.ts'
import { DecidedLog } from '../decided-log.ts'
import { Acceptor } from './acceptor.ts'
import {
  type Accepted,
  type Ballot,
  ballotAbove,
  emptyValue,
  noBallot,
  type PaxosMessage,
  type PaxosSaved,
} from './message.ts'

export interface PaxosOptions {
  readonly self: NodeId
  readonly nodes: readonly NodeId[]
  readonly heartbeatMs: number
  /** The election timeout. It is randomized on each call, so that two nodes rarely campaign at once. */
  readonly electionMs: () => number
}

type Effect = CoreEffect<PaxosMessage, PaxosSaved>

/** The proposer's state for one of its own ballots. */
interface Attempt {
  readonly ballot: Ballot
  readonly from: number
  readonly promises: Map<NodeId, readonly Accepted[]>
  isLeading: boolean
  /** The next free log position. */
  next: number
  /** Positions that are proposed and not yet decided. */
  readonly open: Map<number, { readonly value: string; readonly voters: Set<NodeId> }>
}

/** Multi-Paxos: one phase 1 for all future positions, then one phase 2 for each value. */
export class Paxos implements LogCore<PaxosMessage, PaxosSaved> {
  readonly #options: PaxosOptions
  readonly #others: readonly NodeId[]
  readonly #acceptor: Acceptor
  readonly #log = new DecidedLog<{ readonly value: string }>()
  /** Values that are decided or in flight, to deduplicate client retries. */
  readonly #known = new Set<string>()
  #attempt: Attempt | undefined
  #highest: Ballot = noBallot

  constructor(options: PaxosOptions, saved: PaxosSaved | undefined) {
    this.#options = options
    this.#others = options.nodes.filter((id) => id !== options.self)
    this.#acceptor = new Acceptor(saved)
  }

  get standing(): LeadershipView {
    return { term: this.#acceptor.promised, isLeader: this.#attempt?.isLeading === true }
  }

  propose(value: string): readonly Effect[] {
    const attempt = this.#attempt
    if (!attempt?.isLeading || this.#known.has(value)) return []
    return this.#accept(attempt, attempt.next++, value)
  }

  step(event: CoreEvent<PaxosMessage>): readonly Effect[] {
    switch (event.type) {
      case 'started':
        return [this.#electionTimer()]
      case 'received':
        return this.#receive(event.from, event.message)
      case 'timeout':
        return event.timer === 'election' ? this.#startPhaseOne() : this.#heartbeat()
    }
  }

  #receive(from: NodeId, message: PaxosMessage): Effect[] {
    switch (message.type) {
      case 'prepare': {
        if (!this.#acceptor.promise(message.ballot)) return [this.#refuse(from)]
        const accepted = this.#acceptor.acceptedFrom(message.from)
        return [
          ...this.#follow(message.ballot),
          this.#save(),
          { type: 'send', to: from, message: { type: 'promise', ballot: message.ballot, accepted } },
        ]
      }
      case 'promise': {
        const attempt = this.#attempt
        if (attempt === undefined || attempt.ballot !== message.ballot || attempt.isLeading) return []
        attempt.promises.set(from, message.accepted)
        return this.#isMajority(attempt.promises.size) ? this.#lead(attempt) : []
      }
      case 'accept': {
        const { ballot, place, value } = message
        if (!this.#acceptor.accept({ ballot, place, value })) return [this.#refuse(from)]
        return [
          ...this.#follow(ballot),
          this.#save(),
          { type: 'send', to: from, message: { type: 'accepted', ballot, place } },
        ]
      }
      case 'accepted':
        return this.#attempt?.ballot === message.ballot ? this.#count(this.#attempt, message.place, from) : []
      case 'refused':
        if (message.promised > this.#highest) this.#highest = message.promised
        return this.#attempt !== undefined && message.promised > this.#attempt.ballot
          ? this.#follow(message.promised)
          : []
      case 'decided':
        return this.#learn(message.place, message.value)
      case 'heartbeat': {
        if (message.ballot < this.#acceptor.promised) return [this.#refuse(from)]
        const { next } = this.#log
        const missed: Effect[] =
          next < message.next ? [{ type: 'send', to: from, message: { type: 'behind', next } }] : []
        return [...this.#follow(message.ballot), ...missed]
      }
      case 'behind':
        return this.#log.from(message.next, CATCH_UP_ENTRIES_MAX).map(({ place, entry: { value } }) => ({
          type: 'send',
          to: from,
          message: { type: 'decided', place, value },
        }))
      default:
        return unreachable(message)
    }
  }

  /** Starts phase 1 of Paxos (prepare). */
  #startPhaseOne(): Effect[] {
    const known = Math.max(this.#highest, this.#acceptor.promised) as Ballot
    const ballot = ballotAbove(known, this.#options.self)
    const from = this.#log.next
    this.#acceptor.promise(ballot)
    const promises = new Map([[this.#options.self, this.#acceptor.acceptedFrom(from)]])
    const attempt = { ballot, from, promises, isLeading: false, next: from, open: new Map() }
    this.#attempt = attempt
    const prepared = [
      this.#save(),
      ...this.#toOthers({ type: 'prepare', ballot, from }),
      this.#electionTimer(),
    ]
    return this.#isMajority(1) ? [...prepared, ...this.#lead(attempt)] : prepared
  }

  /**
   * Takes over after a majority has promised: first re-proposes every value that may have been decided, then accepts
   * new ones.
   */
  #lead(attempt: Attempt): Effect[] {
    attempt.isLeading = true
    const newest = new Map<number, Accepted>()
    for (const accepted of [...attempt.promises.values()].flat()) {
      const known = newest.get(accepted.place)
      if (known === undefined || known.ballot < accepted.ballot) newest.set(accepted.place, accepted)
    }
    attempt.next = Math.max(attempt.from, ...[...newest.keys()].map((place) => place + 1))
    const again: Effect[] = []
    for (let place = attempt.from; place < attempt.next; place++) {
      again.push(...this.#accept(attempt, place, newest.get(place)?.value ?? emptyValue))
    }
    return [...again, ...this.#heartbeat()]
  }

  /** Runs phase 2 of Paxos (accept) for one log position. */
  #accept(attempt: Attempt, place: number, value: string): Effect[] {
    const { ballot } = attempt
    this.#known.add(value)
    this.#acceptor.accept({ ballot, place, value })
    attempt.open.set(place, { value, voters: new Set() })
    return [
      this.#save(),
      ...this.#toOthers({ type: 'accept', ballot, place, value }),
      ...this.#count(attempt, place, this.#options.self),
    ]
  }

  #count(attempt: Attempt, place: number, voter: NodeId): Effect[] {
    const open = attempt.open.get(place)
    if (open === undefined) return []
    open.voters.add(voter)
    if (!this.#isMajority(open.voters.size)) return []
    attempt.open.delete(place)
    const { value } = open
    return [...this.#toOthers({ type: 'decided', place, value }), ...this.#learn(place, value)]
  }

  #learn(place: number, value: string): Effect[] {
    this.#known.add(value)
    return this.#log.learn(place, { value })
  }

  /** Sends heartbeats, and retransmits unacknowledged accepts. */
  #heartbeat(): Effect[] {
    const attempt = this.#attempt
    if (!attempt?.isLeading) return []
    const { ballot, open } = attempt
    return [
      ...this.#toOthers({ type: 'heartbeat', ballot, next: this.#log.next }),
      ...[...open].flatMap(([place, { value, voters }]) =>
        this.#toOthers({ type: 'accept', ballot, place, value }).filter(({ to }) => !voters.has(to)),
      ),
      { type: 'timer', timer: 'heartbeat', delayMs: this.#options.heartbeatMs },
      this.#electionTimer(),
    ]
  }

  /** Yields to another node that leads or is campaigning. */
  #follow(ballot: Ballot): Effect[] {
    if (this.#attempt !== undefined && this.#attempt.ballot < ballot) {
      // This node's undecided proposals may be lost now, so remove them from the deduplication set to let clients
      // propose them again.
      for (const { value } of this.#attempt.open.values()) this.#known.delete(value)
      this.#attempt = undefined
    }
    return [this.#electionTimer()]
  }

  #refuse(to: NodeId): Effect {
    return { type: 'send', to, message: { type: 'refused', promised: this.#acceptor.promised } }
  }

  #save(): Effect {
    return { type: 'save', saved: this.#acceptor.saved() }
  }

  #electionTimer(): Effect {
    return { type: 'timer', timer: 'election', delayMs: this.#options.electionMs() }
  }

  #isMajority(count: number): boolean {
    return count > this.#options.nodes.length / 2
  }

  #toOthers(message: PaxosMessage): Extract<Effect, { type: 'send' }>[] {
    return this.#others.map((to) => ({ type: 'send', to, message }))
  }
}

/** Maximum number of decisions sent to a lagging node at once. */
const CATCH_UP_ENTRIES_MAX = 100
