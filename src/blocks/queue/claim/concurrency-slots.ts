/** Limits the number of handlers that run at a time. A job does not occupy a slot while its outcome is being stored. */
export class ConcurrencySlots {
  readonly #isBusy: (() => boolean) | undefined
  readonly #onUnused: (() => void) | undefined
  #limit: number
  #used = 0
  #waiters: (() => void)[] = []

  /**
   * No slot is free while `isBusy` returns true. When it becomes false, release a slot or call `wake`. `onUnused` may acquire
   * a slot before any waiter sees it.
   */
  constructor(limit: number, isBusy?: () => boolean, onUnused?: () => void) {
    this.#isBusy = isBusy
    this.#onUnused = onUnused
    this.#limit = limit
  }

  get limit(): number {
    return this.#limit
  }

  get isBusy(): boolean {
    return this.#isBusy?.() ?? false
  }

  get unused(): number {
    return Math.max(0, this.#limit - this.#used)
  }

  /** The slots for which jobs may be claimed. */
  get free(): number {
    return this.isBusy ? 0 : this.unused
  }

  /** Changes the limit. Slots that are in use remain in use, even above the new limit. */
  resize(limit: number): void {
    this.#limit = limit
    this.#onUnused?.()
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
    this.#onUnused?.()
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
