import { equalBytes } from '../../../foundation/bytes.ts'
import { DureError } from '../../../foundation/errors.ts'
import { getMany } from '../../../ports/key-value/get-many.ts'
import { withoutRecording } from '../../../ports/key-value/handler-writes.ts'
import type {
  CommitResult,
  Comparison,
  KeyValueStore,
  Operation,
} from '../../../ports/key-value/key-value-store.ts'
import { limits } from '../../../ports/key-value/limits.ts'
import type { ClaimedSaga } from './claimed-saga.ts'

/**
 * Makes each write of a journal depend on the writes before it. An asynchronous failover can keep a saga's claim and lose
 * later commits, and the worker must not continue from its memory of them. Such a failover loses the latest commits, so one
 * comparison covers all earlier ones. It always ends the worker's lease, and so leaves the saga to another claim.
 */
export class WriteChain {
  readonly #store: KeyValueStore
  readonly #claimed: ClaimedSaga
  /** The latest row that the run has acted on. Rows of pending steps are no candidates, because they are about to change. */
  #basis: Comparison | undefined
  #isVerified = false

  constructor(store: KeyValueStore, claimed: ClaimedSaga) {
    this.#store = store
    this.#claimed = claimed
  }

  /** Whether a failover can lose this version without losing the claim. */
  mayLose({ version }: Pick<Comparison, 'version'>): boolean {
    return version > this.#claimed.claim.version
  }

  dependOn(row: Comparison): void {
    if (this.mayLose(row) && row.version > (this.#basis?.version ?? 0)) this.#basis = row
  }

  /** The comparisons that a write of the row `own` needs besides its own. */
  conditionsOf(own: Comparison, basis = this.#basis): Comparison[] {
    return basis === undefined || equalBytes(basis.key, own.key) ? [] : [basis]
  }

  /**
   * Commits if `comparisons` hold, which begin with the claim and the row that is written. `latest` replaces the basis. Throws
   * `lease-lost` if the store has lost a compared version.
   */
  async commit(
    comparisons: readonly Comparison[],
    operations: readonly Operation[],
    latest?: Comparison,
  ): Promise<CommitResult> {
    const own = comparisons[1]!
    let [basis] = this.conditionsOf(own, latest)
    for (;;) {
      const all = basis === undefined ? comparisons : [...comparisons, basis]
      // A nested step writes its record in the async context of the outer handler.
      const result = await withoutRecording(() => this.#store.commit({ comparisons: all, operations }))
      if (result.committed) {
        const isDeleted = operations[0]?.kind === 'delete' && equalBytes(operations[0].key, own.key)
        if (this.#basis !== undefined && equalBytes(this.#basis.key, own.key))
          this.#basis = isDeleted ? undefined : { key: own.key, version: result.version }
        return result
      }
      const { found } = result
      if (found[0] !== all[0]!.version) return result
      this.throwIfLost(all.some(({ version }, i) => found[i]! < version))
      if (basis === undefined || found.at(-1) === basis.version) return result
      // A concurrent write of this journal has replaced the basis.
      basis = { key: basis.key, version: found.at(-1)! }
    }
  }

  /**
   * Whether `verify` is due. The commit that ends the lease may have overlapped a lost write of a parallel step, and would
   * hide that loss as the next basis.
   */
  get isInDoubt(): boolean {
    return this.#claimed.hasLeaseEnded && !this.#isVerified
  }

  /** Throws `lease-lost` if the store has lost one of these versions. */
  async verify(written: readonly Comparison[]): Promise<void> {
    for (let from = 0; from < written.length; from += limits.commitOperationsMax) {
      const rows = written.slice(from, from + limits.commitOperationsMax)
      const keys = rows.map(({ key }) => key)
      const stored = await getMany(this.#store, keys)
      this.throwIfLost(rows.some(({ version }, i) => stored[i]!.version < version))
    }
    this.#isVerified = true
  }

  /** While the lease lasts, no commit has been lost, and no other worker would take a claim that was given up. */
  throwIfLost(isMissing: boolean): void {
    const { saga, id, hasLeaseEnded } = this.#claimed
    if (isMissing && hasLeaseEnded)
      throw new DureError('lease-lost', `a failover of the store has lost steps of the saga ${saga}/${id}`)
  }
}
