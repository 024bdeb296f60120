import { test } from 'vitest'
import { open } from '../../src/entries/index.ts'
import { ProcessCluster } from '../../src/proof/clusters/processes/process-cluster.ts'
import { mixedWorkers } from './mixed-workers.ts'
import { openRelease } from './release/release.ts'
import { rollingDeploy } from './rolling-deploy.ts'

const release = openRelease('df238f8')

test.concurrent.for([
  ['today', undefined],
  ['df238f8', release.program],
] as const)(
  'clients of df238f8 and of today share a queue, a consumer group and a saga, on a node of %s',
  async ([, program]) => {
    await using cluster = await ProcessCluster.start({ nodeCount: 1, programOf: () => program })
    await using released = await (await release.load()).open({ connect: cluster.addresses })
    await using today = await open({ connect: cluster.addresses })
    await mixedWorkers(released, today)
    await rollingDeploy(released, today)
  },
)
