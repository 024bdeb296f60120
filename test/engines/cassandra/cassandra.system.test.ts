import driver from 'cassandra-driver'
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { CassandraCluster, findCassandra } from '../../../bench/contenders/cassandra/cassandra-cluster.ts'
import { runInProcess } from '../../../src/cli/testing/run-in-process.ts'
import { type CassandraOptions, cassandra } from '../../../src/entries/cassandra.ts'
import { absent, type DureError, open } from '../../../src/entries/index.ts'
import { text, utf8 } from '../../../src/foundation/bytes.ts'
import { cases } from '../../../src/ports/key-value/conformance/cases.ts'
import { runCases } from '../../../src/ports/key-value/conformance/run-cases.ts'
import { prefixRange } from '../../../src/ports/key-value/prefix-range.ts'
import { scanRange } from '../../../src/ports/key-value/scan-range.ts'
import { pause } from '../../../src/proof/clusters/wait-for.ts'
import { checkObservedHistory } from '../../../src/proof/conformance/check-observed-history.ts'
import { hasPrerequisite } from '../../support/prerequisite.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

const jars = findCassandra()
hasPrerequisite({
  name: 'Cassandra',
  isPresent: jars !== undefined,
  remedy: 'npm run test:long -- cassandra installs it',
})
const call = { timeoutMs: 60_000 }
const eventual = { consistency: 'eventual' } as const
const newest = (count: number) => ({ keyspace: 'newest', write: count, read: count })
const entities = { keyspace: 'entities', partitionAt: '/' }
const newestEntities = { ...newest(2), ...entities, keyspace: 'newest_entities' }
/** The only case whose range leaves its entity. A table with `partitionAt` has no such order, and must say so. */
const acrossEntities = {
  name: 'a range without an end extends to the last key',
  reason: expect.stringContaining('cannot list keys across entities'),
}

/** The number of nodes that a new client learns of from one node. */
async function nodesSeenBy(endpoint: string): Promise<number> {
  const client = new driver.Client({ contactPoints: [endpoint], localDataCenter: 'datacenter1' })
  try {
    await client.connect()
    return client.hosts.length
  } finally {
    await client.shutdown()
  }
}

describe.runIf(jars)('three nodes of a real Cassandra', { timeout: 300_000 }, () => {
  let cluster: CassandraCluster
  const engineWith = (options: Partial<CassandraOptions>) =>
    cassandra({ endpoints: cluster.endpoints, ...(!options.partitionAt && { buckets: 4 }), ...options })
  const client = (options: Partial<CassandraOptions> = {}) => open({ engine: engineWith(options) })
  async function readWith(options: Partial<CassandraOptions>): Promise<void> {
    await using dure = await client(options)
    await dure.keyspace('first', eventual).get('key', call)
  }

  beforeAll(async () => {
    const directory = temporaryDirectory('cassandra')
    cluster = await CassandraCluster.start({ jars: jars!, directory, isShortLived: true })
    // A node logs that its peers are up before it lists them for clients, which would refuse three replicas meanwhile.
    for (const endpoint of cluster.endpoints)
      await vi.waitUntil(async () => (await nodesSeenBy(endpoint)) === 3, { timeout: 120_000, interval: 500 })
    for (const options of [{}, newest(2), entities, newestEntities]) await readWith(options)
  }, 500_000)
  afterAll(() => cluster?.[Symbol.asyncDispose]())

  test.for([
    ['lightweight transactions', {}, 39, []],
    ['write 2, read 2', newest(2), 32, []],
    ['partitionAt and lightweight transactions', entities, 38, [acrossEntities]],
    ['partitionAt, write 2, read 2', newestEntities, 31, [acrossEntities]],
  ] as const)('with %s the conformance cases of that level pass', async ([, options, passed, refused]) => {
    const context = {
      open: engineWith(options).open,
      // The runner appends a number and a slash, so with `partitionAt` each case has an entity of its own.
      prefix: 'conformance-',
      clock: { nowMs: () => performance.now(), sleep: pause },
      checkHistory: checkObservedHistory,
    }
    const results = await runCases(cases, context, { concurrency: 2 })
    expect(results.filter(({ verdict }) => verdict === 'failed')).toMatchObject(refused)
    expect(results.filter(({ verdict }) => verdict === 'ok').length).toBe(passed)
  })

  test('the command line runs them too', async () => {
    const words = ['conformance', '--engine', 'cassandra', '--endpoints', cluster.endpoints.join()]
    expect((await runInProcess([...words, '--only', 'ifVersion', '--timeout-ms', '60000'])).stderr).toContain(
      '4 of 4 cases passed',
    )
  })

  test('first clients that start together, each on another node, share one table', async () => {
    const options = { ...newest(2), keyspace: 'together' }
    const putOn = async (endpoint: string) => {
      await using dure = await client({ ...options, endpoints: [endpoint] })
      await dure.keyspace('rows', eventual).put(endpoint, 1, call)
    }
    await Promise.all(cluster.endpoints.map(putOn))
    await using dure = await client(options)
    expect(await Array.fromAsync(dure.keyspace('rows', eventual).list(call))).toHaveLength(3)
  })

  test('a list merges many pages of many buckets, in both directions', async () => {
    await using dure = await client({ ...newest(2), keyspace: 'wide', buckets: 40 })
    const rows = dure.keyspace<number>('rows', eventual)
    const keys = Array.from({ length: 500 }, (_, i) => `${i}`).sort()
    await Promise.all(keys.map((key) => rows.put(key, 1, call)))
    for (const reverse of [false, true]) {
      const found: string[] = []
      for await (const { key } of rows.list({ ...call, reverse })) found.push(key)
      expect(found).toEqual(reverse ? keys.toReversed() : keys)
    }
  })

  test.for([entities, newestEntities])(
    'a scan finds the entities of all nodes, and so does a clear: %j',
    async (options) => {
      await using dure = await client(options)
      await using store = await engineWith(options).open()
      const rows = dure.keyspace<number>('spread', 'write' in options ? eventual : {})
      const scanned = async () =>
        (
          await Array.fromAsync(scanRange(store, prefixRange(utf8('spread\0')), { ...call, pageSize: 7 }))
        ).map(({ key }) => text(key))
      const keys = Array.from({ length: 60 }, (_, i) => `user-${i % 30}/${i}`).sort()
      for (const key of keys) await rows.put(key, 1, call)
      expect((await scanned()).sort()).toEqual(keys.map((key) => `spread\0${key}`))
      await dure.clearKeyspace('spread', call)
      expect(await scanned()).toEqual([])
    },
  )

  test.for([{}, newest(2)])(
    'a value expires after its TTL, and the older one stays gone: %j',
    async (options) => {
      await using dure = await client(options)
      const rows = dure.keyspace<number>('expiring', 'write' in options ? eventual : {})
      const ttlMs = 1_500
      await rows.put('a', 0, call)
      await rows.put('kept', 1, { ...call, ttlMs })
      await rows.put('kept', 2, call)
      await rows.commit({ operations: [{ kind: 'put', key: 'b', value: 1, ttlMs }] }, call)
      const beganMs = Date.now()
      const { version } = await rows.put('a', 1, { ...call, ttlMs })
      await expect.poll(async () => (await rows.get('a', call)).exists, { timeout: 60_000 }).toBe(false)
      expect(Date.now() - beganMs).toBeGreaterThanOrEqual(ttlMs)
      expect(await rows.getMany(['b', 'kept'], call)).toMatchObject([{ exists: false }, { value: 2 }])
      const listed: string[] = []
      for await (const { key } of rows.list(call)) listed.push(key)
      expect(listed).toEqual(['kept'])
      expect((await rows.put('a', 2, call)).version).toBeGreaterThan(version)
    },
  )

  test('a comparison fails if the value expires between its read and its write', async () => {
    const { prototype } = (await import('cassandra-driver')).default.Client
    await using dure = await client()
    const rows = dure.keyspace<number>('racing')
    const { version } = await rows.put('a', 1, { ...call, ttlMs: 2_000 })
    const { execute } = prototype
    const delaying = vi.spyOn(prototype, 'execute').mockImplementation(async function (
      this: unknown,
      ...args
    ) {
      while (args[0].startsWith('begin batch') && (await rows.get('a', call)).exists) await pause(100)
      return Reflect.apply(execute, this, args)
    })
    onTestFinished(() => delaying.mockRestore())
    await expect(rows.put('a', 2, { ...call, ifVersion: version })).rejects.toMatchObject({
      code: 'comparison-failed',
    })
  })

  test('operations that Cassandra cannot guarantee are refused, and the error names them', async () => {
    await using dure = await client()
    await using weak = await client(newest(1))
    const [rows, weakRows] = [dure.keyspace('refused'), weak.keyspace('refused', eventual)]
    const refused: [string, () => Promise<unknown>][] = [
      ['several keys', () => dure.transact((tx) => void ['a', 'b'].map((key) => tx.put(rows, key, 1)))],
      ['idempotency keys', () => rows.put('a', 1, { idempotencyKey: 'once' })],
      ['watches', async () => rows.watch()],
      ['cassandra has no', () => dure.lock('a', () => {})],
      ['cassandra has no', () => dure.queue('a').add(1)],
      ['appends', () => dure.topic('a').publish(1)],
      ['a comparison', () => weakRows.put('a', 1, { ifVersion: absent })],
      ['in a session', () => weakRows.get('a', { session: weak.session() })],
      ['a strong read', () => weakRows.get('a', { consistency: 'strong' })],
    ]
    for (const [says, act] of refused) {
      await expect.soft(act()).rejects.toMatchObject({
        code: 'unsupported',
        outcome: 'failed',
        message: expect.stringContaining(says),
      })
    }
    await dure.transact(async (tx) => tx.put(rows, 'a', (await tx.get(rows, 'a')).exists), call)
    expect((await rows.get('a', call)).value).toBe(false)
  })

  test.for([
    [{ write: 1 }, 'was created as "dure 1: 4 buckets, strong"'],
    [{ buckets: 8 }, 'was created as "dure 1: 4 buckets, strong"'],
    [{ copies: 4 }, 'pass copies: 3'],
    [{ dataCenter: 'seoul' }, 'datacenter1'],
  ] as const)('the options %j are refused because they do not match the cluster', async ([options, says]) => {
    await expect(readWith(options)).rejects.toMatchObject({
      code: 'invalid',
      message: expect.stringContaining(says),
    })
  })

  test('a write whose response is lost is applied once, even if another client writes after it', async () => {
    const { prototype } = (await import('cassandra-driver')).default.Client
    await using dure = await client()
    const rows = dure.keyspace<string>('lost')
    const { execute } = prototype
    const losing = vi.spyOn(prototype, 'execute').mockImplementation(async function (this: unknown, ...args) {
      const answer: unknown = await Reflect.apply(execute, this, args)
      if (!args[0].startsWith('begin batch')) return answer
      losing.mockRestore()
      await rows.put('a', 'rival', call)
      throw new Error('the connection broke')
    })
    onTestFinished(() => losing.mockRestore())
    expect(await rows.put('a', 'first', call)).toEqual({ version: 1 })
    expect(await rows.get('a', call)).toMatchObject({ value: 'rival', version: 2 })
  })

  test('increments count once while a node is killed, and one node alone serves only write 1, read 1', async () => {
    await using dure = await client()
    await using one = await client(newest(1))
    await using two = await client(newest(2))
    const counts = dure.keyspace<number>('counts')
    const count = async (): Promise<void> => {
      for (let done = 0; done < 10;) {
        const { value = 0, version } = await counts.get('n', call)
        if (value === 10) void cluster.kill(1)
        const { committed } = await counts.commit(
          { comparisons: [{ key: 'n', version }], operations: [{ kind: 'put', key: 'n', value: value + 1 }] },
          call,
        )
        if (committed) done++
      }
    }
    await Promise.all([count(), count(), count()])
    expect((await counts.get('n', call)).value).toBe(30)

    await cluster.kill(2)
    await one.keyspace('counts', eventual).put('n', 7, call)
    expect((await one.keyspace('counts', eventual).get('n', call)).value).toBe(7)
    await expect(counts.put('n', 0, { timeoutMs: 1_000 })).rejects.toMatchObject({
      code: 'timeout',
      outcome: 'failed',
    })
    // The outcome is unknown until the last node has noticed that it is alone.
    const refusal = () =>
      two
        .keyspace('counts', eventual)
        .put('n', 8, { timeoutMs: 1_000 })
        .catch((error: DureError) => `${error.outcome}: ${error.message}`)
    await expect.poll(refusal, { timeout: 120_000 }).toMatch(/^failed: .*QUORUM/)
  })
})
