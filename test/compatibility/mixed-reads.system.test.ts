import { expect, test } from 'vitest'
import { open } from '../../src/entries/index.ts'
import { ProcessCluster } from '../../src/proof/clusters/processes/process-cluster.ts'
import { openRelease, previousRelease } from '../support/releases/release.ts'
import { waitMs } from '../support/waiting.ts'

const KEYS = ['a', 'b', 'c', 'd']
const KINDS = {
  ordinary: undefined,
  split: { split: 'ring', partitions: 2 },
  primary: { copy: 'primary', copies: 2, acknowledge: 2 },
  leaderless: { copies: 2, write: 2, read: 1 },
} as const

test.for([previousRelease, 'today'] as const)(
  'clients of the previous release and of today read every kind of keyspace from nodes of %s',
  async (nodes) => {
    await using cluster = await ProcessCluster.start(
      nodes === 'today' ? {} : { program: openRelease(nodes).program },
    )
    await using old = await (await openRelease(previousRelease).load()).open({ connect: cluster.addresses })
    await using today = await open({ connect: cluster.addresses })
    const call = { timeoutMs: waitMs }

    for (const [name, settings] of Object.entries(KINDS)) {
      if (settings !== undefined) await today.createKeyspace(name, { ...settings, ...call })
      const data = today.keyspace<string>(name)
      const session = today.session()
      for (const key of KEYS) await data.put(key, key, { session, ...call })
      const reads = [
        await data.getMany(KEYS, call),
        await data.getMany(KEYS, { session, consistency: 'read-your-writes', ...call }),
        await Promise.all(KEYS.map((key) => old.keyspace<string>(name).get(key, call))),
      ]
      for (const entries of reads)
        expect(
          entries.map(({ value }) => value),
          name,
        ).toEqual(KEYS)
    }
  },
)
