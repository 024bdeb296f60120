/** How many functions of a worker may run at a time, and how many do. A job whose end is being written takes no place. */
export class Places {
  readonly #limit: () => number
  #taken = 0
  #wake = (): void => {}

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
    this.#wake()
  }

  /** Settles after the next one was given back, or when `wake` is called. */
  changed(): Promise<void> {
    return new Promise((resolve) => (this.#wake = resolve))
  }

  wake(): void {
    this.#wake()
  }
}
