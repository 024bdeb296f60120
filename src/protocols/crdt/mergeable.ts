import { Replica } from './replica.ts'
import type { Element, MergeableState, MergeableType } from './state.ts'

/**
 * A reference to a CRDT value: a replica, and a path within it. The path is empty unless the value is nested in a map.
 */
export class View {
  readonly replica: Replica
  readonly path: readonly Element[]

  constructor(replica: Replica, path: readonly Element[] = []) {
    this.replica = replica
    this.path = path
  }
}

/** The base class of the CRDTs. */
export abstract class Mergeable {
  /** @internal */
  protected readonly view: View

  protected constructor(type: MergeableType, actor: string | View, state: MergeableState | undefined) {
    this.view = actor instanceof View ? actor : new View(new Replica(type, actor, state))
  }

  /**
   * Merges another replica, its JSON form, or a delta returned by one of its changes. Merging is commutative and
   * idempotent.
   */
  merge(other: this | MergeableState): void {
    this.view.replica.merge(other instanceof Mergeable ? other.toJSON() : other)
  }

  /** The full state of this replica, for storage or for sending to other replicas. */
  toJSON(): MergeableState {
    return this.view.replica.toJSON()
  }
}

/** A value inside a map. It is merged and stored with the whole map. */
export type Part<Type extends Mergeable> = Omit<Type, 'merge' | 'toJSON'>
