import { test } from 'vitest'
import { open } from '../../src/entries/index.ts'
import { ProcessCluster } from '../../src/proof/clusters/processes/process-cluster.ts'
import { openRelease, previousRelease } from '../support/releases/release.ts'
import { mixedWorkers } from './mixed-workers.ts'
import { rollingDeploy } from './rolling-deploy.ts'

test.for([previousRelease, 'today'])(
  'clients of the previous and of the current release share a queue, a consumer group and a saga, on a node of %s',
  async (node) => {
    const release = openRelease(previousRelease)
    const program = node === 'today' ? undefined : release.program
    await using cluster = await ProcessCluster.start({ nodeCount: 1, programOf: () => program })
    await using released = await (await release.load()).open({ connect: cluster.addresses })
    await using today = await open({ connect: cluster.addresses })
    await mixedWorkers(released, today)
    await rollingDeploy(released, today)
  },
)
