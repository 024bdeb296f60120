import { expect, test } from 'vitest'
import { text, utf8 } from '../../src/foundation/bytes.ts'
import { ProcessCluster } from '../../src/proof/clusters/processes/process-cluster.ts'
import { waitFor } from '../../src/proof/clusters/wait-for.ts'

test('nodes that restart at another address are found again, and can vote', async () => {
  await using cluster = await ProcessCluster.start()
  await using store = await cluster.connect()
  await store.put(utf8('k'), utf8('before'))
  const leader = await cluster.leader()
  const followers = cluster.nodes.filter((node) => node !== leader)
  for (const node of followers) {
    await cluster.stop(node)
    await cluster.move(node)
  }
  for (const node of followers) await cluster.start(node)
  await waitFor('everybody to know where everybody is', 30_000, async () => {
    const statuses = await Promise.all(cluster.nodes.map((node) => cluster.status(node)))
    const isKnown = statuses.every(
      ({ members, unreachable }) =>
        unreachable.length === 0 &&
        members.every(({ peer_address }, i) => peer_address === cluster.addresses[i]),
    )
    return isKnown || undefined
  })

  // The two nodes that changed their addresses now form the majority.
  await cluster.stop(leader)
  await cluster.leader(followers)
  await using after = await cluster.connect()
  await after.put(utf8('k'), utf8('after'), { timeoutMs: 20_000 })
  expect(text((await after.get(utf8('k'))).value!)).toBe('after')
})
