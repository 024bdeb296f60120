/** How many functions of a worker may run at a time, and how many do. A job whose end is being written takes no place. */
export class Places {
  readonly #limit: () => number
  #taken = 0
  #waiters: (() => void)[] = []

  constructor(limit: () => number) {
    this.#limit = limit
  }

  get free(): number {
    return Math.max(0, this.#limit() - this.#taken)
  }

  take(count: number): void {
    this.#taken += count
  }

  /** Of one place that is taken: gives it back, once. */
  taken(): () => void {
    let isTaken = true
    return () => {
      if (isTaken) this.giveBack(1)
      isTaken = false
    }
  }

  giveBack(count: number): void {
    this.#taken -= count
    this.wake()
  }

  /** Resolves when a slot is released, or when `wake` is called. */
  changed(): Promise<void> {
    return new Promise((resolve) => this.#waiters.push(resolve))
  }

  wake(): void {
    if (this.#waiters.length === 0) return
    for (const resolve of this.#waiters) resolve()
    this.#waiters = []
  }
}
