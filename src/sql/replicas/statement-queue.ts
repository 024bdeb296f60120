/** Runs the statements of one client one at a time, in call order, as a driver's own connection does. */
export class StatementQueue {
  #last: Promise<void> | undefined
  #failure: { readonly error: unknown } | undefined

  run<Result>(run: () => Promise<Result>): Promise<Result> {
    const known = this.#failure
    const runUnlessFailed = () => (this.#failure === known ? run() : Promise.reject(this.#failure!.error))
    const result = this.#last === undefined ? run() : this.#last.then(runUnlessFailed)
    const end = (): void => {
      if (this.#last === last) this.#last = undefined
    }
    // The caller receives the error, and the next statement runs regardless.
    const last = result.then(end, end)
    this.#last = last
    return result
  }

  /** Fails the statements that wait. If `begin` gets no connection, those queued behind it must not autocommit. */
  failWaiting(error: unknown): void {
    this.#failure = { error }
  }

  /** Calls `run` after the statements queued so far, or synchronously if there are none. */
  afterAll(run: () => void): void {
    if (this.#last === undefined) run()
    else void this.#last.then(run)
  }
}
