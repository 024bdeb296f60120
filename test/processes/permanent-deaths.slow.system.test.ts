import { test } from 'vitest'
import { ProcessCluster } from '../../src/proof/clusters/processes/process-cluster.ts'
import { DEAD_AFTER, loadOn, surviveTwoDeaths } from '../support/clusters/permanent-deaths.ts'

test('five nodes under load survive two successive permanent deaths with no command', {
  timeout: 600_000,
}, async () => {
  await using cluster = await ProcessCluster.start({ nodeCount: 5, args: DEAD_AFTER })
  const load = loadOn(cluster)
  await load.prepare()
  await surviveTwoDeaths(cluster, load)
})
