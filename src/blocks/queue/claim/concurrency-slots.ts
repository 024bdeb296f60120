/** Limits the number of handlers that run at a time. A job does not occupy a slot while its outcome is being stored. */
export class ConcurrencySlots {
  readonly #isBusy: (() => boolean) | undefined
  #limit: number
  #used = 0
  #waiters: (() => void)[] = []

  /** No slot is free while `isBusy` returns true. When it becomes false, release a slot or call `wake`. */
  constructor(limit: number, isBusy?: () => boolean) {
    this.#isBusy = isBusy
    this.#limit = limit
  }

  get free(): number {
    return this.#isBusy?.() ? 0 : Math.max(0, this.#limit - this.#used)
  }

  /** Changes the limit. Slots that are in use remain in use, even above the new limit. */
  resize(limit: number): void {
    this.#limit = limit
    this.wake()
  }

  acquire(count: number): void {
    this.#used += count
  }

  /** Returns a function that releases one acquired slot. Only its first call has an effect. */
  releaser(): () => void {
    let isHeld = true
    return () => {
      if (isHeld) this.release(1)
      isHeld = false
    }
  }

  release(count: number): void {
    this.#used -= count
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
