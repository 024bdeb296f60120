import { expect, onTestFinished, test } from 'vitest'
import type { Dure } from '../../../app/dure.ts'
import { SimulatedTestCluster } from '../../../proof/clusters/simulated/simulated-test-cluster.ts'
import { keyspacesOf } from '../../wire/node-status.ts'

type Kinds = Readonly<Record<string, Parameters<Dure['createKeyspace']>[1]>>

const usual: Kinds = {
  carts: { copies: 3, write: 2, read: 2 },
  bills: { copy: 'primary', acknowledge: 2 },
  visits: { split: 'ring', partitions: 5 },
}
const unusual: Kinds = {
  fast: { copies: 3, write: 1, read: 1 },
  single: { copies: 1, write: 1, read: 1 },
  lossy: { copy: 'primary', acknowledge: 1 },
  strict: { copy: 'primary', acknowledge: 3 },
  every: { copy: 'primary', acknowledge: 'all' },
}

const keys = Array.from({ length: 30 }, (_, i) => `k${i}`)

async function start(kinds: Kinds, options: { zones?: string[]; deadAfterMs?: number } = {}) {
  const cluster = new SimulatedTestCluster(5, 1, options)
  onTestFinished(() => cluster.close())
  const dure = await cluster.open()
  await cluster.sleep(5_000)
  for (const [name, settings] of Object.entries(kinds)) await dure.createKeyspace(name, settings)
  await cluster.sleep(8_000)
  const healthAt = (node: number) => keyspacesOf(cluster.statusOf(node))
  return { cluster, dure, healthAt }
}

/** Writes keys all over a keyspace, and returns the messages of the writes that failed. */
async function failuresIn(dure: Dure, name: string): Promise<string[]> {
  const keyspace = dure.keyspace(name === '+system' ? 'ordinary' : name)
  const writes = keys.map((key, i) => keyspace.put(key, i, { timeoutMs: 4_000 + i * 50 }))
  return (await Promise.allSettled(writes)).flatMap((write) =>
    write.status === 'rejected' ? [write.reason.message] : [],
  )
}

/** The first key of `failuresIn` that cannot be read. */
async function missingIn(dure: Dure, name: string): Promise<string | undefined> {
  const reads = await Promise.allSettled(keys.map((key) => dure.keyspace(name).get(key)))
  return keys[reads.findIndex((read) => read.status === 'rejected' || read.value === undefined)]
}

test.for([
  ['kill', [1]],
  ['kill', [1, 2]],
  ['kill', [3, 4]],
  ['pause', [2, 3]],
  ['kill', [1, 2, 3]],
] as const)(
  'after %s of nodes %j, exactly the keyspaces that refuse a write or miss a key are unavailable',
  async ([fault, nodes]) => {
    const { cluster, dure: writer, healthAt } = await start({ ...usual, ...unusual })
    expect(await failuresIn(writer, 'fast')).toEqual([])
    await cluster.sleep(100)
    expect(healthAt(5).map(({ state }) => state)).toEqual(Array(9).fill('healthy'))
    for (const node of nodes) await cluster[fault](node)
    await cluster.sleep(20_000)
    const dure = await cluster.open({ node: 5 })
    for (const { name, state } of healthAt(5)) {
      // A sloppy quorum accepts writes even if every replica of a key is down.
      const missing = name === 'fast' ? await missingIn(dure, name) : undefined
      const [failure = missing] = await failuresIn(dure, name)
      expect.soft(state === 'unavailable', `${name}: ${failure}`).toBe(failure !== undefined)
    }
  },
)

test.for(['kill', 'pause'] as const)(
  'the status and the errors name what has lost its majority by a %s',
  async (fault) => {
    const { cluster, dure, healthAt } = await start(usual)
    for (const node of [1, 2]) await cluster[fault](node)
    await cluster.sleep(10_000)
    const warnings = healthAt(5).map(({ warning }) => warning)
    expect(warnings).toEqual([
      'ordinary keyspaces, jobs, topics and sagas are under-replicated: 3 of 5 replicas are live; reconnect or start nodes 1, 2',
      expect.stringContaining(
        'carts is unavailable: no quorum for some keys (1 of 3 replicas is live); reconnect or start nodes 1, 2',
      ),
      expect.stringMatching(/bills is unavailable: no quorum .* dure member remove NODE --force$/),
      expect.stringMatching(
        /visits is unavailable: no majority in partition.* dure keyspace recover visits$/,
      ),
    ])
    for (const name of ['bills', 'visits']) {
      const failures = await failuresIn(dure, name)
      expect(failures).not.toEqual([])
      for (const failure of failures)
        expect(failure).toMatch(new RegExp(`keyspace ${name} has lost its \\w+ \\(nodes 1, 2 unreachable`))
    }
  },
)

test.for(['kill', 'pause'] as const)(
  'after a %s of the majority, every error names it, and no recovery is advised',
  async (fault) => {
    const { cluster, dure, healthAt } = await start(usual)
    for (const node of [1, 2, 3]) await cluster[fault](node)
    await cluster.sleep(20_000)
    // The second client has no session yet. Only a node that responds can name the cause, so it finds one first.
    const second = await cluster.open()
    await second
      .keyspace('a')
      .get('any', { consistency: 'eventual', timeoutMs: 20_000 })
      .catch(() => {})
    const failures = [...(await failuresIn(dure, 'a')), ...(await failuresIn(second, 'a'))]
    const cause =
      'the cluster has lost its majority, or this node is cut off from it (nodes 1, 2, 3 unreachable, 2 of 5 left)'
    expect(failures).toEqual(Array(60).fill(expect.stringContaining(cause)))
    expect(
      healthAt(5)
        .map(({ warning }) => warning)
        .join(),
    ).not.toContain('dure ')
  },
)

test('a keyspace is under-replicated, then rebuilding, and healthy only once it survives another death', async () => {
  const { cluster, dure, healthAt } = await start(usual, { deadAfterMs: 10_000 })
  for (const name of Object.keys(usual)) expect(await failuresIn(dure, name)).toEqual([])
  await cluster.kill(1)
  const keyspaces = () => healthAt(5).slice(1)
  await cluster.sleep(5_000)
  expect(keyspaces()).toMatchObject(Array(3).fill({ state: 'under-replicated', replicas: 2, rebuild: null }))
  const rebuilt = new Set<string>()
  for (let i = 0; i < 3_000 && keyspaces().some(({ state }) => state !== 'healthy'); i++) {
    for (const { name, rebuild } of keyspaces()) if (rebuild !== null) rebuilt.add(name)
    await cluster.sleep(20)
  }
  expect(rebuilt).toEqual(new Set(Object.keys(usual)))
  expect(keyspaces()).toMatchObject(Array(3).fill({ state: 'healthy', replicas: 3, warning: null }))
  expect(cluster.statusOf(5).members[0]).toMatchObject({ node_id: 1, down: true, dead: true })
  await cluster.kill(2)
  await cluster.sleep(4_000)
  for (const name of Object.keys(usual)) expect(await failuresIn(dure, name)).toEqual([])
})

test.for([
  [
    ['a', 'b', 'c'],
    ['single', 'strict'],
  ],
  [
    ['a', 'b'],
    ['+system', 'carts', 'single', 'bills', 'lossy', 'strict', 'every', 'visits'],
  ],
])('with zones %j, %j would not survive the loss of one', async ([zones, exposed]) => {
  const { healthAt } = await start({ ...usual, ...unusual }, { zones: zones! })
  expect(
    healthAt(5)
      .filter((each) => !each.survives_zone_loss)
      .map(({ name }) => name),
  ).toEqual(exposed)
})
