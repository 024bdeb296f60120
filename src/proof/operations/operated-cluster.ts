import type { BlockRuntime } from '../../blocks/core/block-context.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'

/**
 * The names of the keyspaces that a cluster operation, such as a removal or a recovery, reported as lost or incomplete.
 */
export type Named = readonly string[]

/**
 * A cluster under test, with a method for each administrative command. A method rejects if the cluster refuses the
 * command.
 */
export interface OperatedCluster {
  /** The clock, timers and random generator of the test code that issues the commands. */
  readonly runtime: BlockRuntime
  /** Opens a new client that connects to the cluster's current members. */
  connect(): Promise<{ readonly store: KeyValueStore; readonly runtime: BlockRuntime }>
  /** Adds a voting member, as `dure member add` followed by `dure member promote` does. */
  add(node: number): Promise<void>
  drain(node: number): Promise<void>
  undoDrain(node: number): Promise<void>
  remove(node: number): Promise<Named>
  /** Kills the node, to simulate its permanent loss. */
  kill(node: number): Promise<void>
  replace(dead: number, node: number): Promise<Named>
  restartRolling(): Promise<void>
  backup(options: { readonly allowIncomplete: boolean }): Promise<Named>
  /** Discards the cluster, and starts nodes 1 to `nodeCount` from the last backup. */
  restore(nodeCount: number): Promise<void>
  /**
   * Runs disaster recovery: stops all nodes, and restarts the cluster from one of the `survivors`, the node that the
   * recovery command recommends.
   */
  recover(survivors: readonly number[]): Promise<{ readonly node: number; readonly named: Named }>
  /** Stops all nodes, then starts them. */
  restart(): Promise<void>
}
