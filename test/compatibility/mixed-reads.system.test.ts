import { expect, test } from 'vitest'
import { type Dure, open } from '../../src/entries/index.ts'
import { ProcessCluster } from '../../src/proof/clusters/processes/process-cluster.ts'
import { pairedReleases } from '../support/releases/pairs.ts'
import { openRelease, releasesWithKeys } from '../support/releases/release.ts'
import { waitMs } from '../support/waiting.ts'

const commits = pairedReleases(releasesWithKeys)
const KEYS = ['a', 'b', 'c', 'd']
const KINDS = {
  ordinary: undefined,
  split: { split: 'ring', partitions: 2 },
  primary: { copy: 'primary', copies: 2, acknowledge: 2 },
  leaderless: { copies: 2, write: 2, read: 1 },
} as const

test.for([...commits, 'today'] as const)(
  'clients of earlier releases and of today read every kind of keyspace from nodes of %s',
  async (nodes) => {
    await using cluster = await ProcessCluster.start(
      nodes === 'today' ? {} : { program: openRelease(nodes).program },
    )
    await using cleanup = new AsyncDisposableStack()
    const released: Dure[] = []
    for (const commit of commits)
      released.push(
        cleanup.use(await (await openRelease(commit).load()).open({ connect: cluster.addresses })),
      )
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
      ]
      for (const old of released)
        reads.push(await Promise.all(KEYS.map((key) => old.keyspace<string>(name).get(key, call))))
      for (const entries of reads)
        expect(
          entries.map(({ value }) => value),
          name,
        ).toEqual(KEYS)
    }
  },
)
