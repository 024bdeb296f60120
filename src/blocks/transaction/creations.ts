import { equalBytes } from '../../foundation/bytes.ts'
import type { Comparison, Operation } from '../../ports/key-value/key-value-store.ts'
import { limits } from '../../ports/key-value/limits.ts'
import type { StagedCommit } from '../../ports/key-value/sql-transaction.ts'
import type { Changes, OptionalWrites, ReadKey, WriteSet } from './participant.ts'

/**
 * The writes that create an item, such as a job or a saga. `unused` is the condition that its unique key does not exist
 * yet; if the item exists already, `operations` are skipped.
 */
export interface Creation {
  readonly operations: readonly Operation[]
  readonly unused?: Comparison | undefined
  /** A write that is made even if the item exists already and `operations` are skipped. */
  readonly always?: Operation | undefined
  /**
   * Alternative commits that change the existing item instead, of which at most one applies. A transaction that
   * runs again after a conflict needs only the first.
   */
  readonly ifExists?: readonly StagedCommit[] | undefined
  readonly optional?: OptionalWrites
}

export const commitsOf = ({ operations, unused, always, ifExists = [] }: Creation): StagedCommit[] => [
  ...ifExists,
  ...(always === undefined ? [] : [{ operations: [always] }]),
  { operations, comparisons: unused === undefined ? [] : [unused] },
]

interface CheckedCreation {
  /** The writes that create the item. Empty if it exists already. */
  readonly operations: readonly Operation[]
  /** The version at which the item's unique key was read. The commit is conditional on it. */
  readonly comparison?: Comparison
}

/** Buffers the items, such as jobs and sagas, that a transaction creates unless they already exist. */
export class Creations implements WriteSet {
  readonly #read: ReadKey
  readonly #mayBeStaged: boolean
  readonly #creations: Promise<Creation>[] = []
  readonly #checked: Promise<CheckedCreation>[] = []

  constructor(read: ReadKey, mayBeStaged: boolean) {
    this.#read = read
    this.#mayBeStaged = mayBeStaged
  }

  /**
   * Buffers the creation of an item, and starts a background read to check whether the item already exists. Inside an
   * SQL transaction the read is postponed, because it is unnecessary if the writes are staged (applied conditionally
   * after the SQL commit).
   */
  add(creation: Promise<Creation>): void {
    this.#creations.push(creation)
    const checked = this.#mayBeStaged ? undefined : this.#check(creation)
    if (checked !== undefined) this.#checked.push(checked)
    // Prevent an unhandled rejection. `addTo` or `toStaged` rethrows the error at commit time, unless the transaction's
    // function throws first.
    const last = checked ?? creation
    last.catch(() => undefined)
  }

  async toStaged(): Promise<readonly StagedCommit[]> {
    return (await Promise.all(this.#creations)).flatMap(commitsOf)
  }

  async addTo(commit: Changes): Promise<void> {
    for (let i = 0; i < this.#creations.length; i++) {
      const { operations, comparison } = await (this.#checked[i] ?? this.#check(this.#creations[i]!))
      const { always, ifExists, optional, operations: all } = await this.#creations[i]!
      if (always !== undefined) write(commit, always)
      if (comparison !== undefined) {
        // If the transaction creates several items with the same unique key, only the first takes effect.
        if (commit.comparisons.some(({ key }) => equalBytes(key, comparison.key))) continue
        commit.comparisons.push(comparison)
      }
      // A job that this transaction confirms frees its unique key for its successor.
      const freed = commit.operations.findIndex(
        ({ kind, key }) => kind === 'delete' && comparison !== undefined && equalBytes(key, comparison.key),
      )
      if (freed !== -1) commit.operations.splice(freed, 1)
      for (const operation of freed === -1 ? operations : all) write(commit, operation)
      const change = freed === -1 && operations.length === 0 ? ifExists?.[0] : undefined
      commit.comparisons.push(...(change?.comparisons ?? []))
      for (const operation of change?.operations ?? []) write(commit, operation)
      if (optional !== undefined && operations.length > 0)
        commit.optional = [...(commit.optional ?? []), optional]
    }
  }

  async #check(creation: Promise<Creation>): Promise<CheckedCreation> {
    const { operations, unused } = await creation
    if (unused === undefined) return { operations }
    const { key } = unused
    const { exists, version } = await this.#read(key)
    return { operations: exists ? [] : operations, comparison: { key, version } }
  }
}

/** Returns the operations of a commit, with the optional ones packed if they do not fit. */
export function fittingOperations({ operations, optional }: Changes): Operation[] {
  if (optional === undefined || operations.length <= limits.commitOperationsMax) return operations
  const dropped = new Set(optional.flatMap((writes) => writes.operations))
  const required = operations.filter((each) => !dropped.has(each))
  const packed = Map.groupBy(optional, ({ owner }) => owner)
    .values()
    .map((items) => items[0]!.pack(items.flatMap((writes) => writes.operations)))
  return [...required, ...packed]
}

/**
 * Adds an operation to the commit, replacing an earlier put of the same key. Several created items may write the same
 * row, but a commit may write each row only once.
 */
export function write({ operations }: Changes, operation: Operation): void {
  const at =
    operation.kind === 'put'
      ? operations.findIndex(({ kind, key }) => kind === 'put' && equalBytes(key, operation.key))
      : -1
  if (at === -1) operations.push(operation)
  else operations[at] = operation
}
