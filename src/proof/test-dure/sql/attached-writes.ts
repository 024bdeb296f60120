import type { ReferenceModel } from '../../../ports/key-value/reference/reference-model.ts'
import type { StagedCommit, StagedCommits } from '../../../ports/key-value/sql-transaction.ts'

/** The writes of one call with `{ tx }`. */
export interface AttachedWrite extends StagedCommits {
  /** A commit whose result the caller needs at once. The SQL transaction then holds the store's write lock. */
  readonly immediate?: (model: ReferenceModel) => void
  /** Called when the write has become part of the open transaction. */
  readonly onAttached: () => void
}

/** The store's side of the open SQL transaction. Nothing reaches the model before `commit`. */
export class AttachedWrites {
  /** Writes whose `attach` statement is in flight, by id. */
  readonly offered = new Map<string, AttachedWrite>()
  readonly #model: ReferenceModel
  #writes = new Map<string, AttachedWrite>()
  /** The store as the transaction sees it, while it holds the lock. */
  #fork: ReferenceModel | undefined

  constructor(model: ReferenceModel) {
    this.#model = model
  }

  get view(): ReferenceModel {
    return this.#fork ?? this.#model
  }

  get holdsLock(): boolean {
    return this.#fork !== undefined
  }

  get operations(): StagedCommit['operations'] {
    const all = [...this.#writes.values()].flatMap(({ fence, commits }) => [fence, ...commits])
    return all.flatMap((commit) => commit?.operations ?? [])
  }

  /** Adopts the ids that the SQL transaction lists: one more after an `attach`, and fewer after a rollback. */
  update(ids: readonly string[]): void {
    const before = this.#writes
    if (ids.join() === [...before.keys()].join()) return
    this.#writes = new Map()
    for (const id of ids) {
      // An unknown id comes from the store of another test, which refuses that call.
      const write = before.get(id) ?? this.offered.get(id)
      if (write !== undefined) this.#writes.set(id, write)
    }
    const isLocked = [...this.#writes.values()].some(({ immediate }) => immediate !== undefined)
    // Nothing else changes the model under the lock, so `commit` assigns the versions that the caller has seen.
    this.#model.suspendExpiry(isLocked)
    this.#fork = isLocked ? this.#model.fork() : undefined
    if (this.#fork !== undefined) this.#applyImmediate(this.#fork)
    for (const { onAttached } of this.#writes.values()) onAttached()
  }

  areClaimsHeld(): boolean {
    if (this.#fences.length === 0) return true
    const trial = this.#model.fork()
    this.#applyImmediate(trial)
    trial.suspendExpiry(false)
    return this.#fences.every((fence) => trial.commit(fence).committed)
  }

  /** Applies the writes in the order of the PostgreSQL engine. A staged commit is skipped if its comparisons fail. */
  commit(): void {
    const staged = this.#applyImmediate(this.#model)
    this.#model.suspendExpiry(false)
    for (const commit of [...this.#fences, ...staged]) this.#model.commit(commit)
  }

  get #fences(): StagedCommit[] {
    return [...this.#writes.values()].flatMap(({ fence }) => fence ?? [])
  }

  /** Applies each immediate commit after what was staged before it, and returns the remaining staged commits. */
  #applyImmediate(model: ReferenceModel): StagedCommit[] {
    const staged: StagedCommit[] = []
    for (const { commits, immediate } of this.#writes.values()) {
      staged.push(...commits)
      if (immediate === undefined) continue
      for (const commit of staged.splice(0)) model.commit(commit)
      immediate(model)
    }
    return staged
  }
}
