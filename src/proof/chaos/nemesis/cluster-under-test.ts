/**
 * A cluster that the fault injector (the nemesis) can act on: simulated, Dure's own processes, or an external engine.
 *
 * Nodes are identified by name. A fault that is not in `abilities` is never requested.
 */
export interface ClusterUnderTest {
  readonly nodes: readonly string[]
  readonly abilities: ReadonlySet<FaultKind>
  /** Returns the name of the current leader, or undefined if none is known. */
  leader(): Promise<string | undefined>
  /** Kills a node immediately, as a power failure would. */
  kill(node: string): Promise<void>
  /**
   * Restarts a killed node, and waits until it serves requests. The wait may end sooner if another fault keeps the node
   * from serving.
   */
  start(node: string): Promise<void>
  /** Freezes a node, which keeps its memory and connections. */
  pause(node: string): Promise<void>
  resume(node: string): Promise<void>
  /**
   * Drops all messages on exactly these links, replacing any previous partition. Clients still reach all
   * nodes.
   */
  cut(cuts: readonly Cut[]): Promise<void>
  /** Makes the links between nodes lose, delay, duplicate or reorder messages. Passing undefined restores them. */
  disturb?(disturbance: LinkDisturbance | undefined): Promise<void>
  /** The disturbances that `disturb` supports (default all). */
  readonly disturbances?: ReadonlySet<keyof LinkDisturbance>
  /** Removes a node permanently, and returns its name. */
  removeMember?(): Promise<string>
  /** Adds a new node, and returns its name. */
  addMember?(): Promise<string>
}

/** A link that is cut in one direction. */
export interface Cut {
  readonly from: string
  readonly to: string
}

export interface LinkDisturbance {
  /** The nodes whose outgoing messages are affected (default all). */
  readonly nodes?: readonly string[]
  readonly lossProbability?: number
  readonly duplicateProbability?: number
  readonly reorderProbability?: number
  readonly delayMs?: number
}

/** The values of `--nemesis`. `packet` means loss, delay, duplication and reordering of messages between nodes. */
export const faultKinds = ['kill', 'pause', 'partition', 'packet', 'member'] as const
export type FaultKind = (typeof faultKinds)[number]
