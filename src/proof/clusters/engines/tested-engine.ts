import type { KeyValueStore } from '../../../ports/key-value/key-value-store.ts'
import type { Random } from '../../../runtime/random.ts'
import type { ClusterUnderTest, FaultKind } from '../../chaos/nemesis/cluster-under-test.ts'

/** The values of `--engine`. */
export const engineNames = ['embedded', 'etcd', 'postgres', 'postgres-replicas', 'mariadb-replicas'] as const
export type EngineName = (typeof engineNames)[number]

/** The user's options for the engine. */
export interface EngineOptions {
  readonly nodes: number
  readonly workers: number
  readonly faultKinds: readonly FaultKind[]
  /** The random generator that chooses which node a membership fault removes. */
  readonly random: Random
  /** The run's directory, which receives the logs. */
  readonly directory: string
  /** The endpoints of an existing cluster. */
  readonly endpoints?: readonly string[]
  /** The directory with the certificates of nodes and clients. Without it, connections are not encrypted. */
  readonly certificates?: string
  /** A user's token for an existing cluster. */
  readonly token?: string
  /** Called with a description of an unplanned event, such as a node that exited. */
  readonly onSurprise: (described: string) => void
}

/** A cluster under test, and the clients (stores) that connect to it. */
export interface TestedEngine {
  /**
   * The interface for injecting faults. It supports all the requested kinds of faults, or none if the test did not
   * start the cluster.
   */
  readonly cluster: ClusterUnderTest
  /** Returns the store that a worker uses. The same worker always gets the same store. */
  storeOf(worker: number): KeyValueStore
  /** Returns the log files that the nodes wrote in the run's directory. */
  logs(): readonly string[]
  /** Stops what was started here and removes its data. Logs are kept. */
  close(): Promise<void>
  /** Immediately kills the processes that this test started. Called when the user presses Ctrl-C a second time. */
  kill(): void
}
