import { expect, test } from 'vitest'
import { PROTOCOL_VERSION_MAX, SELF_HEALING_VERSION } from '../../src/cluster/wire/protocol-version.ts'
import { ProcessCluster } from '../../src/proof/clusters/processes/process-cluster.ts'
import { DEAD_AFTER, loadOn, surviveTwoDeaths } from '../support/clusters/permanent-deaths.ts'
import { pairedReleases } from '../support/releases/pairs.ts'
import { openRelease, releasesWithKeys } from '../support/releases/release.ts'
import { eventually, waitMs } from '../support/waiting.ts'

test.for(pairedReleases(releasesWithKeys))(
  'nodes of release %s with every kind of keyspace are upgraded one by one, and heal if they could not before',
  {
    timeout: 600_000,
  },
  async (commit) => {
    const lacksHealing = commit === '3f3a729'
    const release = openRelease(commit)
    const upgraded = new Set<number>()
    const programOf = (node: number) => (upgraded.has(node) ? undefined : release.program)
    const args: string[] = []
    await using cluster = await ProcessCluster.start({ nodeCount: lacksHealing ? 5 : 3, programOf, args })
    const load = loadOn(cluster)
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

    // `3f3a729` does not know this flag, and only upgraded nodes start from now on.
    if (lacksHealing) args.push(...DEAD_AFTER)
    for (const node of cluster.nodes) {
      await useOldClient(node)
      if (lacksHealing)
        expect((await cluster.status(node)).protocol_version).toBeLessThan(SELF_HEALING_VERSION)
      await load.during(async () => {
        await cluster.stop(node)
        upgraded.add(node)
        await cluster.start(node)
      })
      await load.verifyAndChange()
    }
    for (const node of cluster.nodes)
      await eventually(() => cluster.status(node)).toMatchObject({ protocol_version: PROTOCOL_VERSION_MAX })

    if (lacksHealing) await surviveTwoDeaths(cluster, load)
    await useOldClient(0)
  },
)
