import { expect, test } from 'vitest'
import { PROTOCOL_VERSION_MAX } from '../../src/cluster/wire/protocol-version.ts'
import { ProcessCluster } from '../../src/proof/clusters/processes/process-cluster.ts'
import { waitFor } from '../../src/proof/clusters/wait-for.ts'
import { RecordedLoad } from '../support/clusters/recorded-load.ts'
import { openRelease, outdatedRelease, previousRelease } from '../support/releases/release.ts'

/** Enough that every key is written several times between two steps. */
const WRITES = 150

test('three nodes of the previous release are updated one by one, and a client of that release notices nothing', async () => {
  const release = openRelease(previousRelease)
  const updated = new Set<number>()
  let { program } = release
  const programOf = (node: number) => (updated.has(node) ? undefined : program)
  await using cluster = await ProcessCluster.start({ programOf })
  const { open } = await release.load()
  await using dure = await open({ connect: cluster.addresses })
  const load = new RecordedLoad(dure.store)
  const watched = new Set<string>()
  const from = await dure.cursor()
  const watching = (async () => {
    for await (const { key } of dure.keyspace<string>('notes').watch({ from })) {
      watched.add(key)
      if (key === 'last') return
    }
  })()

  for (const node of cluster.nodes) {
    await load.progress(WRITES)
    await dure.keyspace<string>('notes').put(`before node ${node}`, 'written')
    await cluster.stop(node)
    updated.add(node)
    await cluster.start(node)
  }
  await waitFor('the cluster to use the newest protocol version', 30_000, async () => {
    const statuses = await Promise.all(cluster.nodes.map((node) => cluster.status(node)))
    return statuses.every(({ protocol_version }) => protocol_version === PROTOCOL_VERSION_MAX) || undefined
  })
  await load.progress(WRITES)
  await dure.keyspace<string>('notes').put('last', 'written')
  await watching
  await load.stop()

  expect(load.errors).toEqual([])
  expect(await load.verdict()).toBeUndefined()
  expect([...watched]).toEqual(['before node 1', 'before node 2', 'before node 3', 'last'])
  await cluster.agreed()

  // An accidental downgrade is refused, because the log may now contain commands that 0.4.0 does not know.
  const [first] = cluster.nodes
  await cluster.stop(first!)
  updated.delete(first!)
  program = openRelease(outdatedRelease).program
  await expect(cluster.start(first!)).rejects.toThrow(/written by a newer version of Dure/)
})

test('a node of 0.4.0 cannot vote in a cluster that uses a newer protocol version', async () => {
  const release = openRelease(outdatedRelease)
  const programOf = (node: number) => (node === 2 ? release.program : undefined)
  await using cluster = await ProcessCluster.start({ nodeCount: 1, programOf })
  await waitFor('the cluster to use the newest protocol version', 30_000, async () => {
    const { protocol_version } = await cluster.status(1)
    return protocol_version === PROTOCOL_VERSION_MAX || undefined
  })
  const { node, peerAddress, httpAddress } = await cluster.prepareNode()
  const post = (path: string, body: object) =>
    cluster.fetch(1, path, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify(body),
    })
  const added = await post('/v1/members', {
    node_id: node,
    peer_address: peerAddress,
    http_address: httpAddress,
  })
  expect(added.status).toBe(200)
  await cluster.start(node)
  const refused = await waitFor('the learner to answer', 30_000, async () => {
    const answer = await post(`/v1/members/${node}/promote`, {})
    return answer.status === 503 ? undefined : answer
  })
  expect(refused.status).toBe(400)
  expect(await refused.text()).toContain(
    `runs Dure 0.4.0 and supports protocol version 12, while the cluster uses ${PROTOCOL_VERSION_MAX}`,
  )
})
