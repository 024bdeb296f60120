import { expect, test } from 'vitest'
import { PROTOCOL_VERSION_MAX } from '../../src/cluster/wire/protocol-version.ts'
import { ProcessCluster } from '../../src/proof/clusters/processes/process-cluster.ts'
import { loadOn } from '../support/clusters/permanent-deaths.ts'
import { openRelease, previousRelease } from '../support/releases/release.ts'
import { eventually, waitMs } from '../support/waiting.ts'

test('nodes of the previous release with every kind of keyspace are upgraded one by one', {
  timeout: 600_000,
}, async () => {
  const release = openRelease(previousRelease)
  const upgraded = new Set<number>()
  const programOf = (node: number) => (upgraded.has(node) ? undefined : release.program)
  await using cluster = await ProcessCluster.start({ nodeCount: 3, programOf })
  const load = loadOn(cluster, { anyFormat: true })
  await load.prepare()
  await using oldClient = await (await release.load()).open({ connect: cluster.addresses })
  const keyspaces = ['strong', 'ring', 'newest', 'primary-two'].map((name) =>
    oldClient.keyspace<number>(name),
  )
  const useOldClient = async (value: number): Promise<void> => {
    for (const keyspace of keyspaces) {
      await keyspace.put('old client', value, { timeoutMs: waitMs })
      expect(await keyspace.get('old client', { timeoutMs: waitMs })).toMatchObject({ value })
    }
  }

  for (const node of cluster.nodes) {
    await useOldClient(node)
    await load.during(async () => {
      await cluster.stop(node)
      upgraded.add(node)
      await cluster.start(node)
    })
    await load.verifyAndChange()
  }
  for (const node of cluster.nodes)
    await eventually(() => cluster.status(node)).toMatchObject({ protocol_version: PROTOCOL_VERSION_MAX })

  await useOldClient(0)
})
