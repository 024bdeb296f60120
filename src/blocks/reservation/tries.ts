/** State shared by the promise of a try and all promises that are chained to it. */
export interface TryChain {
  /** Whether the function has attached `.catch`, and so can do without this part. */
  hasCatch: boolean
}

type Handler<Input, Output> = ((input: Input) => Output | PromiseLike<Output>) | null

/**
 * Finds the failed tries that the function of a reservation has not handled. A failure is handled by `.catch`, or by
 * awaiting it before the function returns.
 */
export class Tries {
  readonly #checks: (() => Promise<void>)[] = []
  #hasReturned = false

  /** Returns the promise to give to the function. */
  watch<Value>(promise: Promise<Value>, chain: TryChain): Promise<Value> {
    const watched = new WatchedPromise(promise, this, chain)
    const failed = watched.unobserved().then(
      () => undefined,
      (error: unknown) => ({ error, isLate: this.#hasReturned }),
    )
    this.#checks.push(async () => {
      const failure = await failed
      if (failure && (!watched.isObserved || (failure.isLate && !chain.hasCatch))) throw failure.error
    })
    return watched
  }

  /** Call this when the function has returned. Waits for all tries, and throws the first unhandled failure. */
  async finish(): Promise<void> {
    this.#hasReturned = true
    // A chained callback may begin further tries.
    while (this.#checks.length > 0) await Promise.all(this.#checks.splice(0).map((check) => check()))
  }
}

/** A subclass, because `await` does not call `then` on a plain promise. */
class WatchedPromise<Value> extends Promise<Value> {
  static override readonly [Symbol.species]: PromiseConstructor = Promise
  isObserved = false
  readonly #tries: Tries
  readonly #chain: TryChain

  constructor(promise: Promise<Value>, tries: Tries, chain: TryChain) {
    super((resolve) => resolve(promise))
    this.#tries = tries
    this.#chain = chain
  }

  unobserved(): Promise<Value> {
    return super.then()
  }

  // biome-ignore lint/suspicious/noThenProperty: this is a promise
  override then<Next = Value, Caught = never>(
    onValue?: Handler<Value, Next>,
    onError?: Handler<unknown, Caught>,
  ): Promise<Next | Caught> {
    this.isObserved = true
    return this.#tries.watch(super.then(onValue, onError), this.#chain)
  }

  override catch<Caught = never>(onError?: Handler<unknown, Caught>): Promise<Value | Caught> {
    this.#chain.hasCatch = true
    return super.catch(onError)
  }
}
