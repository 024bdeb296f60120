import { mkdir } from 'node:fs/promises'
import { checkOptions } from '../../../foundation/check-names.ts'
import { DureError } from '../../../foundation/errors.ts'
import { SeededRandom } from '../../../runtime/seeded-random.ts'
import type { ClusterUnderTest, Cut } from '../../chaos/nemesis/cluster-under-test.ts'
import { LocalEtcd } from './local-etcd.ts'

const NODES_MAX = 9

export interface TestEtcdOptions {
  /** The number of members (default 3). */
  readonly nodes?: number
  /** The directory for the logs, `node-1.log` and so on. By default they are removed with the data. */
  readonly logDirectory?: string
}

/** A running etcd cluster, for tests. Members are named `1`, `2` and so on. */
export interface TestEtcd extends ClusterUnderTest, AsyncDisposable {
  /** The client endpoints as `host:port`, in the order of `nodes`. */
  readonly endpoints: readonly string[]
  /** Delays the messages from one member to another. 0 removes the delay. */
  delay(link: Cut, delayMs: number): void
}

/**
 * Starts an etcd cluster on free local ports. Members can be killed and paused, and their links cut and delayed.
 *
 * ```ts
 * await using cluster = await testEtcd({ nodes: 3 })
 * await using dure = await open({ engine: etcd({ endpoints: cluster.endpoints }) })
 * await cluster.pause('1')
 * ```
 *
 * It runs the `etcd` in PATH, or the program that the environment variable `ETCD` names. Disposing of the cluster
 * removes its data. A member that exits by itself is reported as a process warning.
 */
export async function testEtcd(options: TestEtcdOptions = {}): Promise<TestEtcd> {
  checkOptions('testEtcd', options, { nodes: 'number', logDirectory: 'string' })
  const { nodes = 3, logDirectory } = options
  if (!(Number.isInteger(nodes) && nodes >= 1 && nodes <= NODES_MAX))
    throw new DureError('invalid', `asked for ${nodes} etcd members: use a number from 1 to ${NODES_MAX}`)
  if (logDirectory !== undefined) await mkdir(logDirectory, { recursive: true })
  return LocalEtcd.start({
    nodes,
    logDirectory,
    random: new SeededRandom(1),
    onSurprise: (described) => process.emitWarning(`etcd: ${described}`),
  })
}
