import { equalBytes } from '../../foundation/bytes.ts'
import type { Comparison, Operation } from '../../ports/key-value/key-value-store.ts'
import type { StagedCommit } from '../../ports/key-value/sql-transaction.ts'
import type { Changes, ReadKey, WriteSet } from './participant.ts'

/** Rows that create something, such as a job. If `unused` does not hold, it exists already, and nothing is written. */
export interface Creation {
  readonly operations: readonly Operation[]
  readonly unused?: Comparison | undefined
  /** Written even if it exists already. */
  readonly always?: Operation | undefined
}

export const commitsOf = ({ operations, unused, always }: Creation): StagedCommit[] => [
  ...(always === undefined ? [] : [{ operations: [always] }]),
  { operations, comparisons: unused === undefined ? [] : [unused] },
]

interface CheckedCreation {
  /** Empty if it exists already. */
  readonly operations: readonly Operation[]
  /** The version at which its unique key was read. */
  readonly comparison?: Comparison
}

/** The write set for participants that create something unless it exists. */
export class Creations implements WriteSet {
  readonly #read: ReadKey
  readonly #mayBeStaged: boolean
  readonly #creations: Promise<Creation>[] = []
  readonly #checked: Promise<CheckedCreation>[] = []

  constructor(read: ReadKey, mayBeStaged: boolean) {
    this.#read = read
    this.#mayBeStaged = mayBeStaged
  }

  /** Reads the unique key while the transaction's function continues, unless the creation may be staged. */
  add(creation: Promise<Creation>): void {
    this.#creations.push(creation)
    const checked = this.#mayBeStaged ? undefined : this.#check(creation)
    if (checked !== undefined) this.#checked.push(checked)
    // `addTo` or `toStaged` rejects with the error, unless the function throws first.
    const last = checked ?? creation
    last.catch(() => undefined)
  }

  async toStaged(): Promise<readonly StagedCommit[]> {
    return (await Promise.all(this.#creations)).flatMap(commitsOf)
  }

  async addTo(commit: Changes): Promise<void> {
    for (let i = 0; i < this.#creations.length; i++) {
      const { operations, comparison } = await (this.#checked[i] ?? this.#check(this.#creations[i]!))
      const { always } = await this.#creations[i]!
      if (always !== undefined) write(commit, always)
      if (comparison !== undefined) {
        // Of several creations under one key, only the first takes effect.
        if (commit.comparisons.some(({ key }) => equalBytes(key, comparison.key))) continue
        commit.comparisons.push(comparison)
      }
      for (const operation of operations) write(commit, operation)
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

/** Creations may share a row, but a commit may write it only once. The last put wins. */
export function write({ operations }: Changes, operation: Operation): void {
  const at =
    operation.kind === 'put'
      ? operations.findIndex(({ kind, key }) => kind === 'put' && equalBytes(key, operation.key))
      : -1
  if (at === -1) operations.push(operation)
  else operations[at] = operation
}
