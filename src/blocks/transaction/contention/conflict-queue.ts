/** The queue entry of a transaction that had a conflict. */
export interface Ticket {
  /**
   * Resolves when the transaction may retry: no transaction that was queued earlier needs one of its keys. The value is
   * the length of its predecessor's last run.
   */
  readonly ready: Promise<number>
}

interface QueuedTicket extends Ticket {
  readonly keys: ReadonlySet<string>
  /** Resolves `ready`. Undefined once it has been called. */
  start: ((runMs: number) => void) | undefined
}

/**
 * Prevents starvation on contended keys. A transaction that had a conflict gets priority over this process's newer
 * transactions on the same keys. Conflicted transactions retry in the order of their first conflict.
 */
export class ConflictQueue {
  /** The transactions that had a conflict and have not finished, oldest first. */
  readonly #tickets: QueuedTicket[] = []

  /** Queues a transaction for the keys that its retry will need. The caller must release the ticket. */
  enqueue(keys: ReadonlySet<string>): Ticket {
    let start: (runMs: number) => void = () => {}
    const ready = new Promise<number>((resolve) => (start = resolve))
    const ticket: QueuedTicket = { ready, keys, start }
    this.#tickets.push(ticket)
    this.#startNext(0)
    return ticket
  }

  get isEmpty(): boolean {
    return this.#tickets.length === 0
  }

  /** Returns whether a transaction that had a conflict, and is waiting or retrying, needs one of these keys. */
  isReserved(keys: ReadonlySet<string>): boolean {
    return this.#tickets.some((ticket) => intersect(ticket.keys, keys))
  }

  release(ticket: Ticket, runMs: number): void {
    this.#tickets.splice(this.#tickets.indexOf(ticket as QueuedTicket), 1)
    this.#startNext(runMs)
  }

  #startNext(runMs: number): void {
    for (const [index, ticket] of this.#tickets.entries()) {
      if (ticket.start === undefined) continue
      if (this.#tickets.slice(0, index).some((earlier) => intersect(earlier.keys, ticket.keys))) continue
      ticket.start(runMs)
      ticket.start = undefined
    }
  }
}

function intersect(some: ReadonlySet<string>, others: ReadonlySet<string>): boolean {
  for (const each of some) if (others.has(each)) return true
  return false
}
