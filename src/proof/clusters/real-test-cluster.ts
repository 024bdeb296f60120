import { Dure } from '../../app/dure.ts'
import { checkOptions } from '../../foundation/check-names.ts'
import { SeededRandom } from '../../runtime/seeded-random.ts'
import type { ClusterUnderTest } from '../chaos/nemesis/cluster-under-test.ts'
import { ProcessesUnderTest } from './engines/processes-under-test.ts'
import { ProcessCluster, type ProcessClusterOptions } from './processes/process-cluster.ts'
import type { TestCluster } from './test-cluster.ts'
import { pause } from './wait-for.ts'

/** A test cluster of real processes on this machine, which run on the current Node executable. */
export class RealTestCluster implements TestCluster {
  readonly seed = undefined
  readonly underTest: ClusterUnderTest
  readonly #cluster: ProcessCluster
  readonly #clients = new Set<Dure>()
  /**
   * The failure report, saved when the cluster closes. Closing removes the logs, but the report may be requested
   * afterwards.
   */
  #lastReport: string | undefined

  static async start(
    nodes: number,
    healing: Pick<ProcessClusterOptions, 'zones' | 'deadAfterMs'> = {},
  ): Promise<RealTestCluster> {
    const clusterId = `test-${process.pid}-${Math.floor(Math.random() * 2 ** 32).toString(36)}`
    return new RealTestCluster(await ProcessCluster.start({ nodeCount: nodes, clusterId, ...healing }))
  }

  private constructor(cluster: ProcessCluster) {
    this.#cluster = cluster
    this.underTest = new ProcessesUnderTest(cluster, new SeededRandom(process.pid))
  }

  get nodes(): readonly number[] {
    return this.#cluster.nodes
  }

  get addresses(): readonly string[] {
    return this.#cluster.addresses
  }

  async open(options: { readonly node?: number } = {}): Promise<Dure> {
    checkOptions('cluster.open', options, { node: 'number' })
    const { node } = options
    const dure = new Dure(await this.#cluster.connect(node))
    this.#clients.add(dure)
    return dure
  }

  async leader(options: Parameters<TestCluster['leader']>[0] = {}): Promise<number> {
    checkOptions('cluster.leader', options, { among: 'object', timeoutMs: 'number' })
    const { among, timeoutMs } = options
    return this.#cluster.leader(among, timeoutMs)
  }

  async kill(node: number): Promise<void> {
    await this.#cluster.kill(node)
  }

  async start(node: number): Promise<void> {
    await this.#cluster.start(node)
  }

  async pause(node: number): Promise<void> {
    this.#cluster.pause(node)
  }

  async resume(node: number): Promise<void> {
    await this.#cluster.resume(node)
  }

  partition(groups: readonly (readonly number[])[]): Promise<void> {
    return this.#cluster.partition(...groups)
  }

  heal(): Promise<void> {
    return this.#cluster.heal()
  }

  sleep(delayMs: number): Promise<void> {
    return pause(delayMs)
  }

  async run<Value>(body: () => Promise<Value>): Promise<Value> {
    try {
      return await body()
    } catch (error) {
      console.error(this.report())
      throw error
    }
  }

  report(): string {
    return this.#lastReport ?? `The latest logs of the test cluster's nodes:\n\n${this.#cluster.logs()}`
  }

  async close(): Promise<void> {
    this.#lastReport ??= this.report()
    await Promise.all([...this.#clients].map((dure) => dure.close({ timeoutMs: 0 })))
    await this.#cluster[Symbol.asyncDispose]()
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }
}
