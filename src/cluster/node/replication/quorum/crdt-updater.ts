import { DureError } from '../../../../foundation/errors.ts'
import type { NodeId } from '../../../../foundation/ids.ts'
import type { KeyspaceSettings } from '../../../../ports/key-value/keyspace-settings.ts'
import { limits } from '../../../../ports/key-value/limits.ts'
import { changeState, type MergingType, type ValueChange } from '../../../../protocols/quorum/merging.ts'
import { mergeableValue, type ReplicaValue } from '../../../../protocols/quorum/replica-value.ts'
import type { Random } from '../../../../runtime/random.ts'
import type { ClusterClock } from './cluster-clock.ts'
import type { ReplicaTable } from './replica-table.ts'

interface CrdtUpdaterDependencies {
  readonly random: Random
  readonly self: NodeId
  readonly replicaTable: ReplicaTable
  readonly clock: ClusterClock
}

/** Undefined where one write takes the place of another one. */
export const mergingTypeOf = ({ conflicts, type }: KeyspaceSettings): MergingType | undefined =>
  conflicts === 'siblings' ? 'siblings' : type

/**
 * Makes the changes of values that merge. One node does it for all its clients, so a value has as many actors as nodes changed it, however
 * many clients there are.
 */
export class CrdtUpdater {
  readonly #dependencies: CrdtUpdaterDependencies
  #actor: string

  constructor(dependencies: CrdtUpdaterDependencies) {
    this.#dependencies = dependencies
    this.#actor = this.#newActor()
  }

  /** The copy that follows from what this node knows of the key. */
  next(key: Uint8Array, type: MergingType, changes: readonly ValueChange[]): ReplicaValue {
    const { self, replicaTable, clock } = this.#dependencies
    const before = replicaTable.latest(key)
    const state = changeState(type, this.#actor, before?.value, changes)
    if (state.length > limits.valueBytesMax) {
      throw new DureError(
        'invalid',
        `the ${type} would take ${state.length} bytes, and ${limits.valueBytesMax} are accepted: spread it over several keys`,
      )
    }
    return mergeableValue(type, { stamp: clock.stamp(before?.stamp), writer: self }, state)
  }

  /** This node has forgotten copies: what it did under its name so far may be unknown to it. */
  forgot(): void {
    this.#actor = this.#newActor()
  }

  /** Another one in each life: a crash may have taken back changes that others have heard of. */
  #newActor(): string {
    return `${this.#dependencies.self}.${this.#dependencies.random.id().toString(36)}`
  }
}
