import { healAndVerify } from './heal-and-verify.ts'
import { type ClusterShape, ScenarioCluster } from './scenario-cluster.ts'

/** Plays a scenario once for each seed; what fails says with which one. */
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
