import { type Accepted, type Ballot, noBallot, type PaxosSaved } from './message.ts'

/** A Paxos acceptor: what a node has promised and accepted. A value is decided once a majority has accepted it. */
export class Acceptor {
  #promised: Ballot
  readonly #accepted: Map<number, Accepted>

  constructor(saved: PaxosSaved | undefined) {
    this.#promised = saved?.promised ?? noBallot
    this.#accepted = new Map(saved?.accepted.map((accepted) => [accepted.place, accepted]))
  }

  get promised(): Ballot {
    return this.#promised
  }

  /** Promises to reject all ballots lower than `ballot`. Returns false if a higher ballot has already been promised. */
  promise(ballot: Ballot): boolean {
    if (ballot < this.#promised) return false
    this.#promised = ballot
    return true
  }

  accept(accepted: Accepted): boolean {
    if (!this.promise(accepted.ballot)) return false
    this.#accepted.set(accepted.place, accepted)
    return true
  }

  acceptedFrom(place: number): Accepted[] {
    return [...this.#accepted.values()].filter((accepted) => accepted.place >= place)
  }

  saved(): PaxosSaved {
    return { promised: this.#promised, accepted: [...this.#accepted.values()] }
  }
}
