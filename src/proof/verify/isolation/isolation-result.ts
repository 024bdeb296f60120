import type { ConsistencyModel } from '../transactions/consistency/consistency-model.ts'
import type { CheckResult } from '../verdict/verdict.ts'
import type { IsolationLevel } from './isolation-level.ts'

/**
 * The result of `checkIsolation`. A step in `spent` is one operation, or pair of operations, that was
 * examined.
 */
export interface IsolationResult extends CheckResult {
  readonly level: IsolationLevel
  /** The level's name in the lattice of consistency models. */
  readonly model: ConsistencyModel
  /** For a cycle of transactions: how many of its edges depend on an overwritten version. */
  readonly inferred?: number
  /** Where this level was not decided: a weaker one that certainly holds. */
  readonly holds?: IsolationLevel
  /** For a valid history: a commit order that explains every read. */
  readonly order?: CommitOrder
}

export interface CommitOrder {
  /** The transactions, by their numbers in the `IsolationHistory`, in the order in which they commit. */
  readonly transactions: Int32Array
  /** The same by the events that called them. */
  readonly events: Int32Array
  /**
   * For prefix consistency and snapshot isolation: for each transaction, by number, how many of the commits in `order`
   * its snapshot has.
   */
  readonly snapshots?: Int32Array
}
