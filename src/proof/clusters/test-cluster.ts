import type { Dure } from '../../app/dure.ts'
import type { ClusterUnderTest } from '../chaos/nemesis/cluster-under-test.ts'

export interface TestClusterOptions {
  /** The number of nodes (default 3, at most 9). */
  readonly nodes?: number
  /** Runs the cluster in this thread on virtual time, instead of as real processes. */
  readonly simulated?: boolean
  /** The seed of a simulated cluster. By default it is random, and is printed on failure. */
  readonly seed?: number
  /** Zones that are assigned to the nodes in turn: with `['a', 'b', 'c']`, nodes 1 and 4 are in zone `a`. */
  readonly zones?: readonly string[]
  /** How long a node must be down before its replicas are rebuilt on others (default five minutes, at least 1,000). */
  readonly deadAfterMs?: number
  /**
   * Pass `onTestFailed` from Vitest's test context. If the test fails, the cluster then prints its seed, last events
   * and logs.
   */
  readonly onTestFailed?: (report: () => void) => unknown
}

/**
 * A cluster for one test, with methods that inject faults. The interface is the same for real and simulated
 * clusters.
 *
 * Nodes are numbered from 1. A method throws `invalid` if the node does not exist or is in the wrong state.
 */
export interface TestCluster extends AsyncDisposable {
  /** The numbers of the nodes. */
  readonly nodes: readonly number[]
  /** The seed that reproduces a simulated cluster's run. Undefined for a cluster of real processes. */
  readonly seed: number | undefined
  /**
   * The nodes' addresses, with which other processes can connect: `open({ connect: cluster.addresses })`. A simulated
   * cluster has none, and throws `unsupported`.
   */
  readonly addresses: readonly string[]
  /**
   * The cluster as a target for fault injection, to pass in the `faults` option of `testService`. A simulated cluster
   * throws `unsupported`, because the tested services run in real time.
   */
  readonly underTest: ClusterUnderTest
  /** Opens a client of the whole cluster, or with `{ node }` of one node. Closing the cluster also closes the client. */
  open(options?: { readonly node?: number }): Promise<Dure>
  /** Waits for a leader, and returns its number. `{ among: [2, 3] }` asks only those nodes. */
  leader(options?: { readonly among?: readonly number[]; readonly timeoutMs?: number }): Promise<number>
  /** Kills a node immediately, as a power failure would. A real process gets SIGKILL. */
  kill(node: number): Promise<void>
  /** Starts a node that was killed, on the same data. */
  start(node: number): Promise<void>
  /** Freezes a node, which keeps its memory and connections. */
  pause(node: number): Promise<void>
  /** Resumes a node that was paused. */
  resume(node: number): Promise<void>
  /** Partitions the nodes into groups; a node in no group is isolated. Clients still reach all nodes. */
  partition(groups: readonly (readonly number[])[]): Promise<void>
  /** Ends all network partitions. */
  heal(): Promise<void>
  /**
   * Sleeps on the cluster's clock. Virtual time passes without a real wait. Any length works, but every heartbeat is
   * simulated, so use `testDure` for hours and days.
   */
  sleep(delayMs: number): Promise<void>
  /**
   * Runs part of a test, and prints the cluster's failure report if it throws. In a simulated cluster, virtual time
   * keeps advancing until `body` ends, even while it awaits something other than Dure.
   */
  run<Value>(body: () => Promise<Value>): Promise<Value>
  /** Returns the failure report, with the cluster's seed, last events and logs. `run` prints it when a test fails. */
  report(): string
  /** Ends all nodes and removes what they stored. */
  close(): Promise<void>
}
