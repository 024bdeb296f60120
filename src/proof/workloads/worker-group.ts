import { type BlockRuntime, pause } from '../../blocks/core/block-context.ts'
import { DureError } from '../../foundation/errors.ts'

const RETRY_MS = 100

/**
 * The workers of one process. Starting a worker writes its `perKey` limits to the store, so the start is retried while
 * the store is down.
 */
export class WorkerGroup {
  readonly #runtime: BlockRuntime
  readonly #starts: readonly (() => Promise<AsyncDisposable>)[]
  readonly #stopping = new AbortController()
  #workers: Promise<(AsyncDisposable | undefined)[]> | undefined

  constructor(runtime: BlockRuntime, starts: readonly (() => Promise<AsyncDisposable>)[]) {
    this.#runtime = runtime
    this.#starts = starts
  }

  /** Starts the workers in the background. Only the first call has an effect. */
  start(): void {
    this.#workers ??= Promise.all(this.#starts.map((start) => this.#retry(start)))
  }

  /** Stops retrying workers that have failed to start. Workers that have started keep running. */
  stopStarting(): void {
    this.#stopping.abort()
  }

  async close(): Promise<void> {
    this.stopStarting()
    await Promise.all(((await this.#workers) ?? []).map((worker) => worker?.[Symbol.asyncDispose]()))
  }

  async #retry(start: () => Promise<AsyncDisposable>): Promise<AsyncDisposable | undefined> {
    const { signal } = this.#stopping
    while (!signal.aborted) {
      try {
        return await start()
      } catch (error) {
        // Retry after store errors, which are expected under faults. If the worker never starts, the final check
        // reports the unfinished work.
        if (!(error instanceof DureError) || error.code === 'invalid') throw error
        await pause(this.#runtime, RETRY_MS, signal)
      }
    }
    return undefined
  }
}
