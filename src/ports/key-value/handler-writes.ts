import { AsyncLocalStorage } from 'node:async_hooks'
import type { Comparison, KeyValueStore } from './key-value-store.ts'

/** What a client knows about its own commits, if a failover of its store can lose the latest ones. */
export interface CommitHistory {
  /** The version of the client's latest write. */
  readonly lastWritten: number
  /**
   * For each loss that the client has detected, the last version that survived it. A loss is listed before any later commit is
   * acknowledged, and before the client's leases end.
   */
  readonly losses: readonly number[]
}

/** An optional capability of stores. Such a store records commits in `HandlerWrites`, and obeys `dependingOn`. */
export interface ReportsLostCommits {
  readonly commitHistory?: CommitHistory
}

const scopes = new AsyncLocalStorage<HandlerWrites | undefined>()

/** The commits that a handler has made through one client. A failover loses a suffix of all commits, so the latest stands for all. */
export class HandlerWrites {
  readonly #history: CommitHistory
  #latest = 0
  #checkedLosses = 0
  #isLost = false

  private constructor(history: CommitHistory) {
    this.#history = history
  }

  /** Returns undefined for a store that does not report lost commits. */
  static start(store: KeyValueStore): HandlerWrites | undefined {
    const { commitHistory } = store as ReportsLostCommits
    return commitHistory && new HandlerWrites(commitHistory)
  }

  /** The writes of the calling handler, if it got its work from this store. */
  static current(store: KeyValueStore): HandlerWrites | undefined {
    const { commitHistory } = store as ReportsLostCommits
    const writes = commitHistory && scopes.getStore()
    return writes !== undefined && writes.#history === commitHistory ? writes : undefined
  }

  /** The version of the latest write, or 0. */
  get latest(): number {
    return this.#latest
  }

  /** Whether a write is known to be lost. Only a commit with `dependingOn` proves the opposite. */
  get isLost(): boolean {
    this.#checkLosses()
    return this.#isLost
  }

  record(version = this.#history.lastWritten): void {
    this.#checkLosses()
    this.#latest = Math.max(this.#latest, version)
  }

  #checkLosses(): void {
    const { losses } = this.#history
    while (this.#checkedLosses < losses.length)
      if (losses[this.#checkedLosses++]! < this.#latest) this.#isLost = true
  }
}

/** Calls `handler`, and records the commits of its async context in `writes`. */
export const recordingIn = <Result>(writes: HandlerWrites | undefined, handler: () => Result): Result =>
  writes === undefined ? handler() : scopes.run(writes, handler)

/** Starts a loop that commits for many callers, so that its commits do not count for the one that started it. */
export const withoutRecording = <Result>(start: () => Result): Result =>
  scopes.getStore() === undefined ? start() : scopes.run(undefined, start)

/** Records a write for the calling handler, although it may be committed in the async context of another caller. */
export function sharedWrite<Result>(
  store: KeyValueStore,
  writing: Promise<Result>,
  hasWritten?: (result: Result) => boolean,
): Promise<Result> {
  const writes = HandlerWrites.current(store)
  if (writes === undefined) return writing
  return writing.then((result) => {
    if (hasWritten?.(result) !== false) writes.record()
    return result
  })
}

const DEPENDENCY = Symbol('handler writes')
type Dependent = Comparison & { readonly [DEPENDENCY]?: HandlerWrites }

/** Returns a comparison that also fails, as if its row were absent, once one of `writes` is lost. */
export const dependingOn = ({ key, version }: Comparison, writes: HandlerWrites | undefined): Dependent =>
  writes === undefined ? { key, version } : { key, version, [DEPENDENCY]: writes }

export const dependencyOf = (comparison: Dependent): HandlerWrites | undefined => comparison[DEPENDENCY]
