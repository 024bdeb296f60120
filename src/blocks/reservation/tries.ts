import { type BlockRuntime, sleep } from '../core/block-context.ts'

/** State shared by the promise of a try and all promises that are chained to it. */
export interface TryChain {
  /** Whether the function has attached `.catch`, and so can do without this part. */
  hasCatch: boolean
}

type Handler<Input, Output> = ((input: Input) => Output | PromiseLike<Output>) | null

/**
 * Finds the failed tries that the function of a reservation has not handled. A failure is handled by `.catch`, or by
 * awaiting it before the function returns, unless it then becomes an unhandled rejection.
 */
export class Tries {
  readonly #checks: (() => Promise<void>)[] = []
  readonly #runtime: BlockRuntime
  readonly #errors = new Set<unknown>()
  /** The errors that were awaited by something that nothing awaits, such as an async callback of `forEach`. */
  readonly #escaped: unknown[] = []
  readonly #stopWatching: (() => void) | undefined
  #hasReturned = false

  constructor(runtime: BlockRuntime) {
    this.#runtime = runtime
    this.#stopWatching = runtime.watchUnhandled?.((reason) => {
      if (this.#errors.has(reason)) this.#escaped.push(reason)
    })
  }

  close(): void {
    this.#stopWatching?.()
  }

  /** Returns the promise to give to the function. */
  watch<Value>(promise: Promise<Value>, chain: TryChain): Promise<Value> {
    const watched = new WatchedPromise(promise, this, chain)
    const failed = watched.unobserved().then(
      () => undefined,
      (error: unknown) => {
        this.#errors.add(error)
        return { error, isLate: this.#hasReturned }
      },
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
    while (this.#checks.length > 0) {
      await Promise.all(this.#checks.splice(0).map((check) => check()))
      // An unhandled rejection is reported only after the pending microtasks.
      if (this.#stopWatching !== undefined && this.#errors.size > 0) await sleep(this.#runtime, 1)
    }
    if (this.#escaped.length > 0) throw this.#escaped[0]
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
