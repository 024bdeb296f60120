/** The queue entry of a transaction that had a conflict. */
export interface Ticket {
  /**
   * Resolves when the transaction may retry: no transaction that was queued earlier needs one of its keys. The value is
   * the length of its predecessor's last run.
   */
  readonly ready: Promise<number>
}

interface QueuedTicket extends Ticket {
  readonly keys: readonly string[]
  readonly order: number
  /** Resolves `ready`. Undefined once it has been called. */
  start: ((runMs: number) => void) | undefined
}

/**
 * Prevents starvation on contended keys. A transaction that had a conflict gets priority over this process's newer
 * transactions on the same keys. Conflicted transactions retry in the order of their first conflict.
 */
export class ConflictQueue {
  /** For each key, the transactions that had a conflict, need it and have not finished, oldest first. */
  readonly #byKey = new Map<string, Set<QueuedTicket>>()
  #lastOrder = 0
  /** How many tickets have not been released. */
  size = 0

  /** Queues a transaction for the keys that its retry will need. The caller must release the ticket. */
  enqueue(keys: ReadonlySet<string>): Ticket {
    let start: (runMs: number) => void = () => {}
    const ready = new Promise<number>((resolve) => (start = resolve))
    const ticket: QueuedTicket = { ready, keys: [...keys], order: ++this.#lastOrder, start }
    for (const key of keys) this.#byKey.getOrInsert(key, new Set()).add(ticket)
    this.size++
    this.#startIfFirst(ticket, 0)
    return ticket
  }

  /** Returns whether a transaction that had a conflict, and is waiting or retrying, needs one of these keys. */
  isReserved(keys: ReadonlySet<string>): boolean {
    for (const key of keys) if (this.#byKey.has(key)) return true
    return false
  }

  release(ticket: Ticket, runMs: number): void {
    const { keys } = ticket as QueuedTicket
    this.size--
    for (const key of keys) {
      const tickets = this.#byKey.get(key)!
      tickets.delete(ticket as QueuedTicket)
      if (tickets.size === 0) this.#byKey.delete(key)
    }
    const next = keys.flatMap((key) => this.#firstFor(key) ?? [])
    for (const each of next.sort((one, other) => one.order - other.order)) this.#startIfFirst(each, runMs)
  }

  #firstFor(key: string): QueuedTicket | undefined {
    return this.#byKey.get(key)?.values().next().value
  }

  #startIfFirst(ticket: QueuedTicket, runMs: number): void {
    if (ticket.start === undefined || !ticket.keys.every((key) => this.#firstFor(key) === ticket)) return
    ticket.start(runMs)
    ticket.start = undefined
  }
}
