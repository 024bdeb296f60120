/**
 * What a worker must store before it takes any work, such as its limits or its consumer group. The call that starts the
 * worker makes the first attempt. If the store is down, the call resolves, and the worker's loop retries.
 */
export class WorkerSetup {
  readonly #run: () => Promise<void>
  #attempt: Promise<void> | undefined
  #isComplete = false

  constructor(run: () => Promise<void>) {
    this.#run = run
  }

  get isComplete(): boolean {
    return this.#isComplete
  }

  /** Joins the attempt in flight, or makes a new one. After a success, it does nothing. */
  complete(): Promise<void> {
    this.#attempt ??= this.#run().then(
      () => void (this.#isComplete = true),
      (error: unknown) => {
        this.#attempt = undefined
        throw error
      },
    )
    return this.#attempt
  }
}
