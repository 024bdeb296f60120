import type { Dure } from '../../app/dure.ts'
import type { ClusterUnderTest } from '../chaos/nemesis/cluster-under-test.ts'

export interface TestClusterOptions {
  /** 3 unless said, at most 9. */
  readonly nodes?: number
  /** All of it in this thread, on virtual time, instead of real processes. */
  readonly simulated?: boolean
  /** Of a simulated cluster; drawn unless said, and told when something fails. */
  readonly seed?: number
  /**
   * Called with a function that prints what the cluster has to say: its seed, its last events, its logs. That of the test
   * context of vitest is one.
   */
  readonly onTestFailed?: (report: () => void) => unknown
}

/**
 * A cluster for one test, with the faults that a network, machines and people cause. The same for real processes and for
 * simulated ones.
 *
 * Nodes are 1, 2, 3 …; what is asked of a node that does not exist, or of one that is not in the state for it, throws
 * `invalid`.
 */
export interface TestCluster extends AsyncDisposable {
  readonly nodes: readonly number[]
  /** Undefined for real processes. */
  readonly seed: number | undefined
  /** For other processes: `open({ connect: cluster.addresses })`. A simulated cluster has none, and throws `unsupported`. */
  readonly addresses: readonly string[]
  /** For `faults` of `testService`. A simulated cluster throws `unsupported`: services live in real time. */
  readonly underTest: ClusterUnderTest
  /** A client of the whole cluster, or of one node alone. Closed with the cluster at the latest. */
  open(options?: { readonly node?: number }): Promise<Dure>
  /** The node that leads, among these or all; waits until there is one. */
  leader(options?: { readonly among?: readonly number[]; readonly timeoutMs?: number }): Promise<number>
  /** Ends a node at once, as a power cut would. */
  kill(node: number): Promise<void>
  /** Starts a node that was killed. */
  start(node: number): Promise<void>
  /** It keeps its memory and its connections, and does nothing. */
  pause(node: number): Promise<void>
  resume(node: number): Promise<void>
  /** Nodes of different groups neither hear nor reach one another; a node in no group is alone. Clients reach all. */
  partition(groups: readonly (readonly number[])[]): Promise<void>
  /** Mends the network. */
  heal(): Promise<void>
  /** Of the cluster's time: virtual time takes none of yours. */
  sleep(delayMs: number): Promise<void>
  /**
   * Runs a part of a test, and prints the report when it throws. A simulated cluster's time goes on until it ends, also while it
   * awaits something that is not Dure's.
   */
  run<Value>(body: () => Promise<Value>): Promise<Value>
  /** What `run` prints. */
  report(): string
  /** Ends all nodes and removes what they stored. */
  close(): Promise<void>
}
