import type { Cursor } from '../../../ports/key-value/cursor.ts'
import type { Change, Watch } from '../../../ports/key-value/watch.ts'

export interface ReroutingWatchDependencies {
  readonly found: Promise<Watch>
  /**
   * The watch that is tried first, while `found` is still pending. Closing the `ReroutingWatch` closes this watch at
   * once, so that `found` settles.
   */
  readonly first?: Watch
  /**
   * Given the error that ended the first watch, returns the watch that continues from it, or undefined if there is
   * none.
   */
  readonly next?: (error: unknown) => Promise<Watch | undefined>
}

/**
 * A watch that delegates to an underlying watch, which can be chosen late or replaced. This is needed because the
 * client may not know yet that a keyspace is partitioned, or the keyspace may be split during the watch.
 */
export class ReroutingWatch implements Watch {
  readonly ready: Promise<Cursor>
  readonly #dependencies: ReroutingWatchDependencies
  readonly #found: Promise<Watch>
  #watch: Watch | undefined
  #changes: AsyncIterator<Change, undefined> | undefined
  /** Set after the current watch has failed. Resolves to whether another watch takes over from it. */
  #moving: Promise<boolean> | undefined
  #isClosed = false

  constructor(dependencies: ReroutingWatchDependencies) {
    this.#dependencies = dependencies
    this.#found = dependencies.found.then((watch) => this.#use(watch))
    this.ready = this.#found.then((watch) => watch.ready)
    // Avoid an unhandled rejection. A caller that does not await `ready` gets the same error from the iterator.
    this.ready.catch(() => {})
  }

  get cursor(): Cursor | undefined {
    return this.#watch?.cursor
  }

  [Symbol.asyncIterator](): AsyncIterator<Change, undefined> {
    return {
      next: () => this.#next(),
      return: async () => {
        await this.close()
        return { done: true, value: undefined }
      },
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true
    await (this.#watch ?? this.#dependencies.first)?.close()
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  async #use(watch: Watch): Promise<Watch> {
    this.#watch = watch
    this.#changes = watch[Symbol.asyncIterator]()
    if (this.#isClosed) await watch.close()
    return watch
  }

  #next(): Promise<IteratorResult<Change, undefined>> {
    if (this.#changes === undefined) return this.#found.then(() => this.#next())
    const { first, next } = this.#dependencies
    const result = this.#changes.next()
    if (next === undefined || this.#watch !== first) return result
    return result.then(
      // When the underlying watch fails with several `next` calls pending, one receives the error and the others
      // receive `done`. Such a `done` is not the end if another watch takes over.
      (given) => (given.done === true && this.#moving !== undefined ? this.#nextAfter(given) : given),
      async (error: unknown) => {
        this.#moving ??= this.#move(next(error))
        if (await this.#moving) return this.#next()
        throw error
      },
    )
  }

  async #nextAfter(end: IteratorResult<Change, undefined>): Promise<IteratorResult<Change, undefined>> {
    return (await this.#moving) ? this.#next() : end
  }

  async #move(found: Promise<Watch | undefined>): Promise<boolean> {
    const watch = await found
    if (watch !== undefined) await this.#use(watch)
    return watch !== undefined
  }
}
