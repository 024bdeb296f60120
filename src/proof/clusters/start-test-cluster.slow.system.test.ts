import { describe, expect, test, vi } from 'vitest'
import { open } from '../../app/open.ts'
import { utf8 } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import { testCluster } from './start-test-cluster.ts'
import type { TestClusterOptions } from './test-cluster.ts'

const kinds: readonly (readonly [string, TestClusterOptions])[] = [
  ['of real processes', {}],
  ['simulated', { simulated: true, seed: 11 }],
]

describe.for(kinds)('a cluster %s', ([, options]) => {
  test('keeps its writes when the leader dies and comes back', async ({ onTestFailed }) => {
    await using cluster = await testCluster({ ...options, onTestFailed })
    expect(cluster.nodes).toEqual([1, 2, 3])
    const dure = await cluster.open()
    const counts = dure.keyspace<number>('counts')
    await counts.put('a', 1)
    const first = await cluster.leader()
    await cluster.kill(first)
    await counts.put('b', 2)
    expect(await cluster.leader()).not.toBe(first)
    await cluster.start(first)
    const all: unknown[] = []
    for await (const { key, value } of counts.list()) all.push([key, value])
    expect(all).toEqual([
      ['a', 1],
      ['b', 2],
    ])
  })

  test('in a network partition, the minority serves no strong read until it is healed', async ({
    onTestFailed,
  }) => {
    await using cluster = await testCluster({ ...options, onTestFailed })
    const leader = await cluster.leader()
    const others = cluster.nodes.filter((node) => node !== leader)
    const dure = await cluster.open()
    await dure.store.put(utf8('k'), utf8('before'))
    const alone = await cluster.open({ node: leader })
    await cluster.partition([[leader], others])
    await cluster.leader({ among: others })
    await dure.store.put(utf8('k'), utf8('after'))
    const error = await alone.store.get(utf8('k'), { timeoutMs: 300 }).catch((error: unknown) => error)
    expect(error).toBeInstanceOf(DureError)
    expect((error as DureError).outcome).toBe('failed')
    await cluster.heal()
    expect((await alone.store.get(utf8('k'))).value).toEqual(utf8('after'))
  })

  test('a paused leader is replaced, and follows when it resumes', async ({ onTestFailed }) => {
    await using cluster = await testCluster({ ...options, onTestFailed })
    const paused = await cluster.leader()
    await cluster.pause(paused)
    const next = await cluster.leader()
    expect(next).not.toBe(paused)
    await cluster.resume(paused)
    const dure = await cluster.open({ node: paused })
    await dure.store.put(utf8('k'), utf8('v'))
    expect((await dure.store.get(utf8('k'))).value).toEqual(utf8('v'))
  })

  test('watches and leases work on it as they do elsewhere', async ({ onTestFailed }) => {
    await using cluster = await testCluster({ ...options, nodes: 1, onTestFailed })
    const { store } = await cluster.open()
    await using watch = store.watch(prefixRange(utf8('s/')))
    await watch.ready
    const lease = await store.lease({ ttlMs: 2_000 })
    await store.put(utf8('s/1'), utf8('here'), { lease })
    await cluster.sleep(3_000)
    expect((await store.get(utf8('s/1'))).exists).toBe(true)
    await lease.release()
    const kinds: string[] = []
    for await (const change of watch) {
      kinds.push(change.kind)
      if (kinds.length === 2) break
    }
    expect(kinds).toEqual(['put', 'delete'])
  })

  test('transactions, locks and elections work on it as they do elsewhere', async ({ onTestFailed }) => {
    await using cluster = await testCluster({ ...options, onTestFailed })
    const clients = [await cluster.open(), await cluster.open(), await cluster.open()]
    const add = clients.map((dure) =>
      dure.lock('counter', () =>
        dure.transact(async (tx) => {
          const counts = dure.keyspace<number>('counts')
          tx.put(counts, 'a', ((await tx.get(counts, 'a')).value ?? 0) + 1)
        }),
      ),
    )
    await Promise.all(add)
    const counts = clients[0]!.keyspace<number>('counts')
    expect((await counts.get('a')).value).toBe(3)
    const led = await Promise.all(
      clients.map(async (dure, i) => {
        await using candidate = dure.elect('first', async () => {
          await counts.put('leader', i)
          void candidate.close()
        })
        await candidate.ended
        return i
      }),
    )
    expect(led).toEqual([0, 1, 2])
  })

  test('an unknown node, and starting a running node, are refused with an explanation', async () => {
    await using cluster = await testCluster({ ...options, nodes: 1 })
    await expect(cluster.kill(2)).rejects.toThrow('there is no node 2, only 1')
    await expect(cluster.start(1)).rejects.toThrow(
      'asked to start node 1, but it is running: nothing was done',
    )
  })

  test('an error in run is rethrown unchanged, and a report is printed to the console', async () => {
    await using cluster = await testCluster({ ...options, nodes: 1 })
    await cluster.leader()
    const said = vi.spyOn(console, 'error').mockImplementation(() => {})
    try {
      const failure = new Error('not as expected')
      await expect(
        cluster.run(async () => {
          await cluster.sleep(1)
          throw failure
        }),
      ).rejects.toBe(failure)
      const [[report]] = said.mock.calls as [[string]]
      expect(report).toContain(options.simulated ? 'seed: 11' : '"event":"ready"')
    } finally {
      said.mockRestore()
    }
  })
})

test('another client can connect to real nodes, and the faults of testService apply to them', async ({
  onTestFailed,
}) => {
  await using cluster = await testCluster({ onTestFailed })
  await using dure = await open({ connect: cluster.addresses })
  await dure.keyspace('counts').put('a', 1)
  const { underTest } = cluster
  expect(underTest.nodes).toEqual(['1', '2', '3'])
  await underTest.kill('1')
  await expect(cluster.kill(1)).rejects.toThrow('dead')
  await underTest.start('1')
  expect((await dure.keyspace('counts').get('a')).value).toBe(1)
})

test('nothing outside its thread reaches a simulated cluster', async () => {
  await using cluster = await testCluster({ simulated: true, nodes: 1 })
  expect(() => cluster.addresses).toThrow('a simulated cluster has no addresses')
  expect(() => cluster.underTest).toThrow('Omit simulated: true')
})

// The test sleeps for six minutes, so it would time out on the real clock.
test('a simulated cluster sleeps in virtual time, and a seed repeats its history', {
  timeout: 300_000,
}, async () => {
  const history = async (seed: number): Promise<string> => {
    await using cluster = await testCluster({ simulated: true, seed })
    const dure = await cluster.open()
    const said: unknown[] = []
    for (let round = 0; round < 3; round++) {
      const leader = await cluster.leader()
      await cluster.kill(leader)
      said.push(leader, (await dure.keyspace('k').put(`r${round}`, round)).version)
      await cluster.start(leader)
      await cluster.sleep(60_000)
    }
    return said.join()
  }
  expect(await history(5)).toBe(await history(5))
})

test('after close no call to a simulated cluster settles by chance: every waiting call is notified', async () => {
  const cluster = await testCluster({ simulated: true, seed: 1 })
  const dure = await cluster.open()
  const waiting = dure.store.get(utf8('k')).catch((error: unknown) => error)
  await cluster.close()
  expect(await waiting).toMatchObject({ code: 'closed' })
})

test.for([
  [{ nodes: 0 }, 'asked for a cluster of 0 nodes'],
  [{ nodes: 2.5 }, 'asked for a cluster of 2.5 nodes'],
  [{ seed: 3 }, 'a seed has no effect on real processes'],
] as const)('%j is refused', async ([options, message]) => {
  await expect(testCluster(options)).rejects.toThrow(message)
})

test.for([
  [{ simulate: true }, 'did you mean "simulated"?'],
  [{ Nodes: 5 }, 'did you mean "nodes"?'],
  [5, 'must be an object; got 5'],
])('%j starts no cluster', async ([options, message]) => {
  await expect(testCluster(options as TestClusterOptions)).rejects.toThrow(message as string)
})

test('a disconnected lock holder loses the lock to the next caller, and its writes are fenced off', async ({
  onTestFailed,
}) => {
  await using cluster = await testCluster({ simulated: true, seed: 5, onTestFailed })
  await cluster.run(async () => {
    const leader = await cluster.leader()
    const far = cluster.nodes.find((node) => node !== leader)!
    const [holder, other] = [await cluster.open({ node: far }), await cluster.open({ node: leader })]
    const notes = holder.keyspace<string>('notes')
    const held = holder.lock('a', async (lock) => {
      await cluster.partition([[far], cluster.nodes.filter((node) => node !== far)])
      const next = await other.lock('a', ({ token }) => token)
      expect(lock.signal.aborted).toBe(true)
      expect(next).toBeGreaterThan(lock.token)
      await cluster.heal()
      await holder.transact((tx) => tx.put(notes, 'n', 'late'), { holding: lock })
    })
    await expect(held).rejects.toMatchObject({ code: 'lease-lost' })
    expect((await notes.get('n')).exists).toBe(false)
  })
})
