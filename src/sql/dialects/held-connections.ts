/**
 * If the process cannot read a branch's outcome from the store, it leaves the branch to other processes after this
 * time.
 */
const HELD_MS = 20_000

/** Connections that have prepared a branch, and are kept to finish it. */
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

  /** Call this before ending the pool, which waits for all of its connections. */
  releaseAll(): void {
    for (const id of [...this.#held.keys()]) this.#release(this.take(id)!)
  }
}
