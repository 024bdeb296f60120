import { DEAD_AFTER_MS_MIN } from '../../cluster/node/options/node-options.ts'
import { checkNames, type Names } from '../../foundation/check-names.ts'
import { DureError } from '../../foundation/errors.ts'
import { described } from '../../foundation/text/described.ts'
import { isZoneName, ZONE_NAME_ADVICE } from '../../protocols/placement/zones.ts'
import type { TestCluster, TestClusterOptions } from './test-cluster.ts'

const optionNames: Names<TestClusterOptions> = {
  nodes: 'number',
  simulated: 'boolean',
  seed: 'number',
  zones: 'object',
  deadAfterMs: 'number',
  onTestFailed: 'function',
}

const NODES = 3
const NODES_MAX = 9

/**
 * Starts a cluster for a test.
 *
 * ```ts
 * import { testCluster } from 'dure/testing'
 *
 * test('counts through a leader that dies', async ({ onTestFailed }) => {
 *   await using cluster = await testCluster({ nodes: 3, onTestFailed })
 *   const dure = await cluster.open()
 *   await dure.keyspace('counts').put('a', 1)
 *   await cluster.kill(await cluster.leader())
 *   await dure.keyspace('counts').put('a', 2)
 * })
 * ```
 *
 * With `simulated: true`, virtual time advances while a Dure call is awaited, and is frozen otherwise. The
 * same test then takes milliseconds, and a seed reproduces it.
 */
export async function testCluster(options: TestClusterOptions = {}): Promise<TestCluster> {
  checkNames('the options of a test cluster', options, optionNames)
  const { nodes = NODES, simulated = false, seed, zones, deadAfterMs } = options
  if (!(Number.isInteger(nodes) && nodes >= 1 && nodes <= NODES_MAX)) {
    throw new DureError(
      'invalid',
      `asked for a cluster of ${nodes} nodes: use a whole number from 1 to ${NODES_MAX}`,
    )
  }
  if (seed !== undefined && !simulated) {
    throw new DureError(
      'invalid',
      'a seed has no effect on real processes: add simulated: true, or omit the seed',
    )
  }
  if (zones !== undefined && !(Array.isArray(zones) && zones.length > 0 && zones.every(isZoneName)))
    throw new DureError(
      'invalid',
      `zones must be a list of names, such as ['a', 'b', 'c']: ${ZONE_NAME_ADVICE}`,
    )
  if (deadAfterMs !== undefined && !(Number.isInteger(deadAfterMs) && deadAfterMs >= DEAD_AFTER_MS_MIN))
    throw new DureError(
      'invalid',
      `deadAfterMs is ${described(deadAfterMs)}: use a whole number of at least ${DEAD_AFTER_MS_MIN}`,
    )
  const cluster = await begin(nodes, options)
  options.onTestFailed?.(() => console.error(cluster.report()))
  return cluster
}

/** Each implementation is imported on demand. */
async function begin(
  nodes: number,
  { simulated, seed, zones, deadAfterMs }: TestClusterOptions,
): Promise<TestCluster> {
  if (simulated) {
    const { SimulatedTestCluster } = await import('./simulated/simulated-test-cluster.ts')
    return new SimulatedTestCluster(nodes, seed, { zones, deadAfterMs })
  }
  const { RealTestCluster } = await import('./real-test-cluster.ts')
  return RealTestCluster.start(nodes, { zones, deadAfterMs })
}
