import type { DownMarker } from '../../blocks/service/admin.ts'

interface Registry extends DownMarker {
  register(): Promise<AsyncDisposable>
}

/** Registers and deregisters a program in the background, so that its supervision never waits for the store. */
export class Listing implements AsyncDisposable {
  readonly #registry: Registry
  readonly #failure = new AbortController()
  /** Aborts with a permanent error of the store. */
  readonly failed: AbortSignal = this.#failure.signal
  /** Undefined until the program has responded or ended for the first time. */
  #isWanted: boolean | undefined
  #isDisposed = false
  #markedDown: Promise<unknown> | undefined
  #registration: AsyncDisposable | undefined
  #updates: Promise<void> = Promise.resolve()

  constructor(registry: Registry) {
    this.#registry = registry
  }

  set(isWanted: boolean): void {
    if (isWanted === this.#isWanted || this.#isDisposed) return
    this.#isWanted = isWanted
    this.#updates = this.#updates.then(() => this.#update()).catch((error) => this.#failure.abort(error))
  }

  async #update(): Promise<void> {
    await this.#registration?.[Symbol.asyncDispose]()
    this.#registration = undefined
    if (this.#isWanted) {
      this.#registration = await this.#registry.register()
      this.#markedDown = undefined
    } else if (!this.#isDisposed) {
      this.#markedDown = this.#registry.markDown()
      await this.#markedDown
    }
  }

  /** Does not wait for a pending registration, which ends when the store is closed. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.set(false)
    this.#isDisposed = true
    if (this.#registration !== undefined) await this.#updates
    await this.#markedDown?.then(() => this.#registry.unmarkDown())
  }
}
