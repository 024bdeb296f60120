import { equalBytes } from '../../foundation/bytes.ts'
import type { Comparison, Operation } from '../../ports/key-value/key-value-store.ts'
import type { Changes, ReadKey, WriteSet } from './participant.ts'

/** Rows that create something, such as a job. If `unused` does not hold, it exists already, and nothing is written. */
export interface Creation {
  readonly operations: readonly Operation[]
  readonly unused?: Comparison | undefined
}

interface CheckedCreation {
  /** Empty if it exists already. */
  readonly operations: readonly Operation[]
  /** The version at which its unique key was read. */
  readonly comparison?: Comparison
}

/** The write set for participants that create something unless it exists. */
export class Creations implements WriteSet {
  readonly #read: ReadKey
  readonly #checked: Promise<CheckedCreation>[] = []

  constructor(read: ReadKey) {
    this.#read = read
  }

  /** Reads the unique key while the transaction's function continues. */
  add(creation: Promise<Creation>): void {
    const checked = creation.then(async ({ operations, unused }): Promise<CheckedCreation> => {
      if (unused === undefined) return { operations }
      const { key } = unused
      const { exists, version } = await this.#read(key)
      return { operations: exists ? [] : operations, comparison: { key, version } }
    })
    // `addTo` rejects with the error, unless the function throws first.
    checked.catch(() => undefined)
    this.#checked.push(checked)
  }

  async addTo(commit: Changes): Promise<void> {
    for (let i = 0; i < this.#checked.length; i++) {
      const { operations, comparison } = await this.#checked[i]!
      if (comparison !== undefined) {
        // Of several creations under one key, only the first takes effect.
        if (commit.comparisons.some(({ key }) => equalBytes(key, comparison.key))) continue
        commit.comparisons.push(comparison)
      }
      commit.operations.push(...operations)
    }
  }
}
