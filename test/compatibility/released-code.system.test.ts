import { expect, test } from 'vitest'
import { ProcessCluster } from '../../src/proof/clusters/processes/process-cluster.ts'
import { openRelease, outdatedRelease, previousRelease } from '../support/releases/release.ts'

test.for([outdatedRelease, previousRelease] as const)(
  'release %s runs as a node and as a client',
  async (commit) => {
    const release = openRelease(commit)
    await using cluster = await ProcessCluster.start({ nodeCount: 1, program: release.program })
    const { Dure, open } = await release.load()
    const dure = await open({ connect: cluster.addresses })
    expect(dure).toBeInstanceOf(Dure)
    await dure.keyspace('default').put('a', 1)
    expect(await dure.keyspace('default').get('a')).toMatchObject({ value: 1 })
    await dure.close()
  },
)
