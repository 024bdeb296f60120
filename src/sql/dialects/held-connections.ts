/**
 * How long the connection that prepared a two-phase commit branch is kept for committing or rolling it back. If this
 * process has not learned the decision by then, it releases the connection and leaves the branch to other processes.
 */
const HELD_MS = 20_000

/**
 * Keeps each connection that has prepared its database's part (branch) of a two-phase commit, so that the same
 * connection can commit it or roll it back.
 */
export class HeldConnections<Connection> {
  readonly #held = new Map<string, { readonly connection: Connection; readonly timer: NodeJS.Timeout }>()
  readonly #release: (connection: Connection) => void

  constructor(letGo: (connection: Connection) => void) {
    this.#release = letGo
  }

  keep(id: string, connection: Connection): void {
    const timer = setTimeout(() => this.#release(this.take(id)!), HELD_MS).unref()
    this.#held.set(id, { connection, timer })
  }

  take(id: string): Connection | undefined {
    const held = this.#held.get(id)
    clearTimeout(held?.timer)
    this.#held.delete(id)
    return held?.connection
  }

  /** Releases all held connections. Call this before ending the pool, which waits for all of its connections. */
  releaseAll(): void {
    for (const id of [...this.#held.keys()]) this.#release(this.take(id)!)
  }
}
