import { test } from 'vitest'
import { open } from '../../src/entries/index.ts'
import { ProcessCluster } from '../../src/proof/clusters/processes/process-cluster.ts'
import { pairedReleases } from '../support/releases/pairs.ts'
import { openRelease, releasesWithBlocks } from '../support/releases/release.ts'
import { mixedWorkers } from './mixed-workers.ts'
import { rollingDeploy } from './rolling-deploy.ts'

test.for(
  pairedReleases(releasesWithBlocks).flatMap((commit) =>
    [commit, 'today'].map((node) => [commit, node] as const),
  ),
)(
  'clients of %s and of the current release share a queue, a consumer group and a saga, on a node of %s',
  async ([commit, node]) => {
    const release = openRelease(commit)
    const program = node === 'today' ? undefined : release.program
    await using cluster = await ProcessCluster.start({ nodeCount: 1, programOf: () => program })
    await using released = await (await release.load()).open({ connect: cluster.addresses })
    await using today = await open({ connect: cluster.addresses })
    await mixedWorkers(commit, released, today)
    await rollingDeploy(released, today)
  },
)
