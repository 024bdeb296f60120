import { healAndVerify } from './heal-and-verify.ts'
import { type ClusterShape, ScenarioCluster } from './scenario-cluster.ts'

/** Runs a scenario once for each seed. A failure names its seed. */
export function overSeeds(
  seeds: readonly number[],
  shape: ClusterShape,
  scenario: (cluster: ScenarioCluster) => void,
): void {
  for (const seed of seeds) {
    const cluster = new ScenarioCluster(seed, shape)
    try {
      scenario(cluster)
      healAndVerify(cluster)
    } catch (error) {
      throw cluster.world.failure(error)
    }
  }
}
