import { expect, test } from 'vitest'
import { Client } from '../../../cluster/client/client.ts'
import { RemoteTransport } from '../../../cluster/client/remote/remote-transport.ts'
import { text, utf8 } from '../../../foundation/bytes.ts'
import { CommittedChanges } from '../invariants/committed-changes.ts'
import { ScenarioCluster } from './testing/scenario-cluster.ts'

const FEED_BYTES = 1_000

test('the invariants see the changes of commits that are larger than the change feed, also after a restart', () => {
  const changes = new CommittedChanges()
  const feed = { bytesMax: FEED_BYTES, entriesMax: 100, blockBytes: 256 }
  const cluster = new ScenarioCluster(1, {
    nodes: 3,
    storage: { flushIntervalMs: 300, stateMachine: { feed, expiredPerEntryMax: 1_024 } },
    invariants: [changes],
  })
  const put = (key: string, sizeBytes: number): void => {
    let isDone = false
    cluster.world.spawn(key, { promises: false }).start((runtime) => {
      const client = new Client(runtime, new RemoteTransport(runtime, cluster.addresses))
      const operations = [{ kind: 'put', key: utf8(key), value: new Uint8Array(sizeBytes) }] as const
      client.commit({ operations }, 60_000, (error) => (isDone = error === undefined))
    })
    cluster.until(`${key} is committed`, () => isDone)
  }

  put('test/small 1', 10)
  put('test/large 1', 2 * FEED_BYTES)
  put('test/large 2', 2 * FEED_BYTES)
  cluster.run(1_000)
  const leader = cluster.leader()
  cluster.crash(leader)
  put('test/small 2', 10)
  put('test/large 3', 2 * FEED_BYTES)
  cluster.restart(leader)
  cluster.run(5_000)

  const seen = changes.all.filter(({ key }) => text(key).startsWith('test/'))
  expect(seen.map(({ key }) => text(key).slice('test/'.length))).toEqual([
    'small 1',
    'large 1',
    'large 2',
    'small 2',
    'large 3',
  ])
  expect(changes.compactedIndex).toBeGreaterThanOrEqual(seen.at(-1)!.version)
})
