import { expect, onTestFinished, test } from 'vitest'
import { Dure } from '../../../app/dure.ts'
import { Keyspace } from '../../../blocks/keyspace/keyspace.ts'
import { Client } from '../../../cluster/client/client.ts'
import { ClientStore } from '../../../cluster/client/client-store.ts'
import { remoteGuarantees } from '../../../cluster/client/remote/connect-remote.ts'
import { RemoteTransport } from '../../../cluster/client/remote/remote-transport.ts'
import { readEnvelopes } from '../../../cluster/wire/envelope/envelope-reader.ts'
import { ring } from '../../../protocols/placement/ring.ts'
import type { Endpoint } from '../../../runtime/network.ts'
import type { Runtime } from '../../../runtime/runtime.ts'
import { VirtualTimeDriver } from '../../clusters/simulated/virtual-time-driver.ts'
import { withVirtualTime } from '../../clusters/simulated/with-virtual-time.ts'
import { type ClusterShape, ScenarioCluster } from './testing/scenario-cluster.ts'

const EVENTUAL = { consistency: 'eventual' } as const
const KEYS = Array.from({ length: 20 }, (_, i) => `key-${i}`)
const KINDS = {
  ordinary: undefined,
  split: { split: 'ring', partitions: 4 },
  primary: { copy: 'primary', copies: 3, acknowledge: 2 },
  lossy: { copy: 'primary', copies: 3, acknowledge: 1 },
  leaderless: { copies: 3, write: 1, read: 1 },
  quorum: { copies: 3, write: 2, read: 2 },
  siblings: { copies: 3, write: 2, read: 2, conflicts: 'siblings' },
} as const
type Kind = keyof typeof KINDS

/** Five nodes, and a client that was given the address of one follower. Each key of `data` has itself as its value. */
async function setUp(
  kind: Kind,
  { isFirewalled = false, ...shape }: Partial<ClusterShape> & { isFirewalled?: boolean } = {},
) {
  const cluster = new ScenarioCluster(1, { nodes: 5, ...shape })
  cluster.run(3_000)
  const { world } = cluster
  const leader = cluster.leader()
  const follower = cluster.others(leader)[0]!
  const driver = new VirtualTimeDriver(world)
  // The renewals of a lease would otherwise keep the simulation running beside the later test files.
  onTestFinished(() => driver.end(new Error('the test has ended')))
  const process = world.spawn('client')
  if (isFirewalled)
    for (const node of cluster.others(follower)) world.network.cut(process, world.member(node)!)
  const sent: number[] = []
  const delaysMs = new Map<number, number>()
  let dure!: Dure
  process.startNow((runtime) => {
    intercept(runtime, sent, delaysMs)
    const client = new Client(runtime, new RemoteTransport(runtime, [`node/${follower}`]))
    const store = withVirtualTime(new ClientStore(runtime, client, remoteGuarantees), driver)
    dure = new Dure(store, {
      clock: runtime.clock,
      random: runtime.random,
      timer: driver.timerOf(runtime),
      name: 'client',
    })
  })
  const settings = KINDS[kind]
  if (settings !== undefined) await dure.createKeyspace('data', settings)
  const data = dure.keyspace<string>('data')
  for (const key of KEYS) await data.put(key, key)

  /** Makes 200 calls in four seconds. Returns the nodes that received them, and the longest duration. */
  const load = async (call = (key: string): Promise<unknown> => data.get(key, EVENTUAL)) => {
    sent.length = 0
    let slowestMs = 0
    for (let i = 0; i < 200; i++) {
      const startMs = world.nowMs
      await call(KEYS[i % KEYS.length]!)
      slowestMs = Math.max(slowestMs, world.nowMs - startMs)
      await driver.sleep(20)
    }
    return { nodes: [...new Set(sent)].sort(), slowestMs }
  }
  await load()
  return { cluster, leader, follower, dure, data, sent, delaysMs, load }
}

/** Records the receiver of each message that reads or writes data, and delays the messages to some nodes. */
function intercept(runtime: Runtime, sent: number[], delaysMs: ReadonlyMap<number, number>): void {
  const { network } = runtime
  const [connect, send] = [network.connect.bind(network), network.send.bind(network)]
  const nodes = new Map<Endpoint, number>()
  network.connect = (address) => {
    const endpoint = connect(address)
    nodes.set(endpoint, Number(address.split('/')[1]))
    return endpoint
  }
  network.send = (to, message) => {
    let hasData = false
    readEnvelopes(message, (envelope) => {
      hasData ||= envelope.type === 'request' && !['status', 'probe'].includes(envelope.request.kind)
    })
    if (hasData) sent.push(nodes.get(to)!)
    const delayMs = delaysMs.get(nodes.get(to)!)
    if (delayMs === undefined) return send(to, message)
    runtime.timer(delayMs, () => send(to, message))
    return 'accepted'
  }
}

test.for([
  ['ordinary', 5],
  ['split', 3],
  ['primary', 3],
  ['leaderless', 3],
] as const)('eventual reads of one key spread over its replicas: %s', async ([kind, replicas]) => {
  const { data, load } = await setUp(kind)
  const { nodes } = await load(async () => expect((await data.get('key-1', EVENTUAL)).value).toBe('key-1'))
  expect(nodes).toHaveLength(replicas)
})

test('leaderless calls go to the first replica of their key, and avoid a slow leader', async () => {
  const { leader, dure, sent, delaysMs, load } = await setUp('leaderless')
  // Unlike `dure.keyspace`, this handle reads no index definitions, which any node may serve.
  const data = new Keyspace<string>(dure.store, 'data')
  const placement = ring(['1', '2', '3', '4', '5'])
  for (const key of KEYS) {
    sent.length = 0
    await data.put(key, 'new')
    await data.get(key)
    expect([...new Set(sent)]).toEqual([Number(placement.nodeFor(key))])
  }
  delaysMs.set(leader, 250)
  expect((await load((key) => data.get(key))).slowestMs).toBeLessThan(200)
  expect((await load((key) => data.put(key, 'newer'))).nodes).not.toContain(leader)
})

test.for([
  ['pause', 'resume'],
  ['crash', 'restart'],
  ['cutOff', 'reconnect'],
] as const)(
  'reads avoid a node after %s, without waiting for a timeout, and use it again after %s',
  async ([fail, recover]) => {
    const { cluster, follower, load } = await setUp('ordinary')
    cluster[fail](follower)
    expect((await load()).slowestMs).toBeLessThan(200)
    expect((await load()).nodes).toEqual(cluster.others(follower))
    cluster[recover](follower)
    expect((await load()).nodes).toContain(follower)
  },
)

test('reads avoid a node that responds and knows its leader, but lags', async () => {
  const { cluster, follower, data, load } = await setUp('ordinary')
  const group = cluster.group(follower)
  const receive = group.receive.bind(group)
  group.receive = (message) => void (message.type === 'append-request' || receive(message))
  await data.put('key-1', 'new')
  await load()
  expect(cluster.raft(follower).leader).toBeDefined()
  expect((await load()).nodes).toEqual(cluster.others(follower))
})

test.for(['ordinary', 'primary', 'leaderless'] as const)(
  'session reads spread, and see their writes: %s',
  async (kind) => {
    const { dure, data, load } = await setUp(kind)
    const session = dure.session()
    const options = { session, consistency: 'read-your-writes' } as const
    let count = 0
    const { nodes } = await load(async (key) => {
      const value = ++count % 3 === 0 ? undefined : `${count}`
      await (value === undefined ? data.delete(key, { session }) : data.put(key, value, { session }))
      const [one, [, second]] = await Promise.all([
        data.get(key, options),
        data.getMany(['other', key], options),
      ])
      expect([one.value, second!.value]).toEqual([value, value])
    })
    expect(nodes.length).toBeGreaterThanOrEqual(3)
  },
)

test('transactions and locks keep reading from the leader', async () => {
  const { leader, dure, data, sent } = await setUp('ordinary')
  sent.length = 0
  const append = (key: string) => dure.transact(async (tx) => tx.put(data, key, `${await tx.get(data, key)}`))
  for (const key of KEYS) await append(key)
  await Promise.all(KEYS.map(append))
  await Promise.all(KEYS.map(() => dure.lock('contended', () => {})))
  expect([...new Set(sent)]).toEqual([leader])
})

test('an eventual list reads all its pages on one node', async () => {
  const { data, load } = await setUp('ordinary')
  const { nodes } = await load(async () =>
    expect(await Array.fromAsync(data.list({ ...EVENTUAL, pageSize: 8 }))).toHaveLength(KEYS.length),
  )
  expect(nodes).toHaveLength(5)
})

test.for(['ordinary', 'split', 'leaderless'] as const)(
  'a client that reaches one follower never waits for another address: %s',
  async (kind) => {
    const { follower, data, load } = await setUp(kind, { isFirewalled: true })
    const { nodes, slowestMs } = await load((key) =>
      Promise.all([data.put(key, key), data.get(key), data.getMany(KEYS, EVENTUAL)]),
    )
    expect(nodes).toEqual([follower])
    expect(slowestMs).toBeLessThan(50)
  },
)

test.for(Object.keys(KINDS) as Kind[])(
  'getMany agrees with get at every level, with one message for each node: %s',
  async (kind) => {
    const { dure, data, sent } = await setUp(kind)
    const keys = Array.from({ length: 200 }, (_, i) => `key-${i % 30}`)
    const levels = [undefined, 'eventual', 'strong', 'causal'] as const
    const inSession = { consistency: 'read-your-writes', session: dure.session() } as const
    const codeOf = ({ code }: { code: string }): string => code
    for (const options of [...levels.map((consistency) => ({ consistency })), inSession, { read: 3 }]) {
      const expected = await Promise.all(keys.map((key) => data.get(key, options))).catch(codeOf)
      expect(await data.getMany(keys, options).catch(codeOf)).toEqual(expected)
      if (typeof expected === 'string') continue
      sent.length = 0
      await data.getMany(keys, options)
      expect(sent).toEqual([...new Set(sent)])
    }
  },
)

test.for(['leaderless', 'quorum'] as const)(
  'getMany returns more data than fits in a message, also while a node is down: %s',
  async (kind) => {
    const { cluster, follower, data } = await setUp(kind)
    await data.put('large', 'x'.repeat(500_000), { acknowledge: 3 })
    cluster.crash(follower)
    const entries = await data.getMany(KEYS.flatMap((key) => [key, 'large']))
    expect(entries.map(({ value }) => value?.length)).toEqual(KEYS.flatMap((key) => [key.length, 500_000]))
  },
)

test('a quorum getMany of 1,000 keys takes about as long as concurrent gets', async () => {
  const { cluster, data } = await setUp('quorum')
  const keys = Array.from({ length: 1_000 }, (_, i) => KEYS[i % KEYS.length]!)
  const startMs = cluster.world.nowMs
  const expected = await Promise.all(keys.map((key) => data.get(key)))
  const getsEndMs = cluster.world.nowMs
  expect(await data.getMany(keys)).toEqual(expected)
  expect(cluster.world.nowMs - getsEndMs).toBeLessThan(2 * (getsEndMs - startMs))
})

test('getMany fails for the keys whose only replica is dead, instead of reporting them absent', async () => {
  const { cluster, follower, dure, load } = await setUp('ordinary', { deadAfterMs: 5_000 })
  await dure.createKeyspace('single', { copies: 1, write: 1, read: 1 })
  const single = dure.keyspace<string>('single')
  const placement = ring(['1', '2', '3', '4', '5'])
  const lost = KEYS.filter((key) => placement.nodeFor(key) === `${follower}`)
  const kept = KEYS.filter((key) => !lost.includes(key))
  for (const key of KEYS) await single.put(key, key)
  cluster.crash(follower)
  cluster.run(30_000)
  expect(cluster.group(cluster.leader()).stateMachine.keyspaces.memberHealth.dead).toEqual([follower])
  await load()
  expect((await single.getMany(kept)).map(({ value }) => value)).toEqual(kept)
  await expect(single.getMany(lost)).rejects.toMatchObject({
    code: expect.stringMatching(/unavailable|timeout/),
  })
})
