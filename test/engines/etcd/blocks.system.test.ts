import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { runInProcess } from '../../../src/cli/testing/run-in-process.ts'
import { etcd } from '../../../src/entries/etcd.ts'
import { open } from '../../../src/entries/index.ts'
import { EtcdCluster, etcdPrograms, requireEtcd } from '../../support/servers/etcd-cluster.ts'

interface User {
  readonly name: string
}

describe.runIf(requireEtcd())('the public API on etcd', { timeout: 60_000 }, () => {
  const cluster = new EtcdCluster({ program: etcdPrograms[0]!, size: 3 })
  beforeAll(() => cluster.start(), 60_000)
  afterAll(() => cluster[Symbol.asyncDispose]())

  test('keyspaces with JSON values support compare-and-set, watches, leases and TTLs', async () => {
    await using dure = await open({ engine: etcd({ endpoints: cluster.endpoints }) })
    const sessions = dure.keyspace<User>('sessions', { consistency: 'strong' })
    const cache = dure.keyspace<User>('cache')
    const watch = sessions.watch({ prefix: 'ann' })
    await watch.ready

    const lease = await dure.lease({ ttlMs: 10_000 })
    const { version } = await sessions.put('ann', { name: 'Ann' }, { lease })
    await expect(
      sessions.put('ann', { name: 'Bob' }, { ifVersion: 0 as typeof version }),
    ).rejects.toMatchObject({
      code: 'comparison-failed',
    })
    await cache.put('page', { name: 'brief' }, { ttlMs: 60_000 })
    expect((await sessions.get('ann')).value).toEqual({ name: 'Ann' })
    await lease.release()
    expect((await sessions.get('ann')).exists).toBe(false)
    const kinds: string[] = []
    for await (const change of watch) if (kinds.push(`${change.kind} ${change.key}`) === 2) break
    expect(kinds).toEqual(['put ann', 'delete ann'])
  })

  test('locks, elections and transactions work, and the CLI shows them', async () => {
    const engine = etcd({ endpoints: cluster.endpoints })
    await using one = await open({ engine })
    await using two = await open({ engine })
    const run = (...args: readonly string[]) =>
      runInProcess(['--etcd', cluster.endpoints.join(), '--json', ...args])
    const counts = two.keyspace<number>('counts')
    await using _billing = one.elect('billing', () => undefined)
    const add = () =>
      two.lock('door', (lock) =>
        two.transact(async (tx) => tx.put(counts, 'a', ((await tx.get(counts, 'a')).value ?? 0) + 1), {
          holding: lock,
        }),
      )
    const refused = await one.lock('door', async () => {
      const waiting = Promise.all([add(), add(), add()])
      await expect.poll(async () => (await run('lock', 'list')).stdout).toMatch(/"waits":\[\{/)
      return { waiting, ...(await run('lock', 'door', '--wait', '0s', '--', process.execPath)) }
    })
    expect(refused).toMatchObject({ code: 1, stderr: expect.stringContaining('not-acquired') })
    await refused.waiting
    expect((await counts.get('a')).value).toBe(3)
    await expect
      .poll(async () => (await run('election', 'list')).stdout)
      .toContain('{"name":"billing","permits":1,"holds":[{')
  })

  test('invalid options are refused before connecting', () => {
    const endpoints = ['127.0.0.1:2379']
    const refused: readonly [Parameters<typeof etcd>[0], string][] = [
      [{ endpoints: [] }, 'at least one'],
      [{ endpoints: ['localhost'] }, 'use host:port'],
      [{ endpoints: ['http://localhost:2379'], tls: {} }, 'does not use TLS'],
      [{ endpoints, username: 'me' }, 'both or neither'],
      [{ endpoints, tls: { cert: 'x' } }, 'both or neither'],
      [{ endpoints, keyPrefix: 'x'.repeat(2_000) }, 'at most'],
    ]
    for (const [options, reason] of refused) expect(() => etcd(options)).toThrow(reason)
    expect(etcd({ endpoints: ['[::1]:2379', 'https://etcd.example:2379/'] }).name).toBe('etcd')
  })
})
