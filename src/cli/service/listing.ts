/** Registers and deregisters a program in the background, so that its supervision never waits for the store. */
export class Listing implements AsyncDisposable {
  readonly #register: () => Promise<AsyncDisposable>
  readonly #failure = new AbortController()
  /** Aborts with a permanent error of the store. */
  readonly failed: AbortSignal = this.#failure.signal
  #isWanted = false
  #isDisposed = false
  #registration: AsyncDisposable | undefined
  #updates: Promise<void> = Promise.resolve()

  constructor(register: () => Promise<AsyncDisposable>) {
    this.#register = register
  }

  set(isWanted: boolean): void {
    if (isWanted === this.#isWanted || this.#isDisposed) return
    this.#isWanted = isWanted
    this.#updates = this.#updates.then(() => this.#update()).catch((error) => this.#failure.abort(error))
  }

  async #update(): Promise<void> {
    await this.#registration?.[Symbol.asyncDispose]()
    this.#registration = undefined
    if (this.#isWanted) this.#registration = await this.#register()
  }

  /** Does not wait for a pending registration, which ends when the store is closed. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.set(false)
    this.#isDisposed = true
    if (this.#registration !== undefined) await this.#updates
  }
}
