import { expect, test } from 'vitest'
import { utf8 } from '../../src/foundation/bytes.ts'
import { DureError } from '../../src/foundation/errors.ts'
import { ProcessCluster } from '../../src/proof/clusters/processes/process-cluster.ts'
import { waitFor } from '../../src/proof/clusters/wait-for.ts'
import { RecordedLoad } from '../support/clusters/recorded-load.ts'

const errorOf = async (call: Promise<unknown>): Promise<DureError> => {
  const error = await call.then(
    () => undefined,
    (reason: unknown) => reason,
  )
  expect(error).toBeInstanceOf(DureError)
  return error as DureError
}

/**
 * A client waits 100 ms beyond its stated timeout. If a busy machine delays the node that long, the outcome is unknown,
 * which proves nothing here.
 */
async function certain(
  write: (attempt: number) => Promise<DureError | undefined>,
): Promise<DureError | undefined> {
  let error: DureError | undefined
  for (let attempt = 0; attempt < 5; attempt++) {
    error = await write(attempt)
    if (error?.outcome !== 'unknown') break
  }
  return error
}

test.concurrent('in a network partition the majority continues and the minority serves no stale strong read, and all agree after healing', async () => {
  await using cluster = await ProcessCluster.start({ nodeCount: 5 })
  await using store = await cluster.connect()
  const load = new RecordedLoad(store)
  await load.progress(200)

  const leader = await cluster.leader()
  const companion = cluster.nodes.find((node) => node !== leader)!
  const minority = [leader, companion]
  const majority = cluster.nodes.filter((node) => !minority.includes(node))
  const { term } = await cluster.status(leader)
  await using atLeader = await cluster.connect(leader)
  await using atCompanion = await cluster.connect(companion)
  // Open their sessions before the partition, so that the next write is sent immediately.
  for (const [i, pinned] of [atLeader, atCompanion].entries())
    await load.write(200 + i, `cut${i}`, 'before', pinned)

  await cluster.partition(minority, majority)
  // The old leader accepts this write before it notices the partition, so the outcome is unknown. On a busy machine it
  // may have noticed already, and rejects the write.
  const atOnce = load.write(200, 'cut0', 'at once', atLeader, 2_500)
  await waitFor('the old leader to give up', 10_000, async () =>
    (await cluster.status(leader)).state === 'follower' ? true : undefined,
  )
  // The `majority-elects` drill checks on virtual time that this takes at most one second.
  await cluster.electedAfter(term, majority)
  const next = await cluster.leader(majority)
  expect((await cluster.status(next)).term).toBeGreaterThan(term)
  expect(['unknown', 'failed']).toContain((await atOnce)?.outcome)

  // Connect directly to the majority. A client that knows all nodes would find it automatically.
  await using atMajority = await cluster.connect(next)
  expect(await load.write(300, 'cut0', 'of the majority', atMajority)).toBeUndefined()
  for (const [i, pinned] of [atLeader, atCompanion].entries()) {
    // Without a leader nothing was proposed, so both writes have definitely failed.
    const read = await load.read(200 + i, `cut${i}`, pinned, 1_000)
    const written = await certain((attempt) =>
      load.write(200 + i, `cut${i}`, `lost ${i} ${attempt}`, pinned, 1_000),
    )
    for (const error of [read, written]) {
      expect(error).toMatchObject({ outcome: 'failed', retryable: true })
      expect(['not-leader', 'unavailable', 'timeout']).toContain(error!.code)
    }
    const found = await pinned.get(utf8('cut0'), { consistency: 'eventual' })
    expect(found.exists).toBe(true)
  }

  const overHttp = await cluster.fetch(leader, '/v1/keys/cut?timeout_ms=500', { method: 'PUT', body: 'x' })
  expect(overHttp.status).toBe(503)
  expect(overHttp.headers.get('retry-after')).not.toBeNull()
  expect(await overHttp.json()).toMatchObject({ outcome: 'failed', retryable: true })
  const readOverHttp = await cluster.fetch(companion, '/v1/keys/cut0?timeout_ms=500')
  expect(readOverHttp.status).toBe(503)

  await load.progress(200)
  await cluster.heal()
  await load.progress(200)
  await load.stop()
  expect(await load.verdict()).toBeUndefined()
  expect(await load.read(300, 'cut1', atCompanion)).toBeUndefined()
  await cluster.agreed()
  for (const node of cluster.nodes) {
    await using pinned = await cluster.connect(node)
    const found = await pinned.get(utf8('cut1'), { consistency: 'eventual' })
    expect(Buffer.from(found.value!).toString()).toBe('before')
  }
  expect(await load.verdict()).toBeUndefined()
})

test.concurrent('isolated nodes serve no strong read, and have lost no write when the network heals', async () => {
  await using cluster = await ProcessCluster.start()
  await using store = await cluster.connect()
  const { version } = await store.put(utf8('a'), utf8('1'))
  await cluster.partition(...cluster.nodes.map((node) => [node]))
  await waitFor('every node to give leadership up', 10_000, async () => {
    const statuses = await Promise.all(cluster.nodes.map((node) => cluster.status(node)))
    return statuses.every(({ state }) => state !== 'leader') ? true : undefined
  })
  for (const node of cluster.nodes) {
    await using pinned = await cluster.connect(node)
    const error = await errorOf(pinned.get(utf8('a'), { timeoutMs: 400 }))
    expect(error.outcome).toBe('failed')
    expect(['not-leader', 'unavailable', 'timeout']).toContain(error.code)
  }
  await cluster.heal()
  expect(await store.get(utf8('a'))).toMatchObject({ exists: true, version })
})
