import { describe, expect, test } from 'vitest'
import { recordingLogger } from '../../../src/blocks/core/testing/recording-logger.ts'
import { runInProcess } from '../../../src/cli/testing/run-in-process.ts'
import { FakeEtcd } from '../../../src/engines/etcd/testing/fake-etcd.ts'
import { etcd } from '../../../src/entries/etcd.ts'
import { open } from '../../../src/entries/index.ts'
import { freePorts } from '../../../src/proof/clusters/free-ports.ts'
import { EtcdAdmin } from '../../support/servers/etcd-admin.ts'
import { EtcdCluster, etcdPrograms, requireEtcd } from '../../support/servers/etcd-cluster.ts'

const QUOTA_BYTES = 8 << 20
const patiently = { timeoutMs: 30_000 }

const status = (endpoints: readonly string[], ...args: string[]) =>
  runInProcess(['status', '--etcd', endpoints.join(), ...args])

describe.runIf(requireEtcd())('the storage quota of etcd', { timeout: 120_000 }, () => {
  test.for(etcdPrograms)('is announced, makes the store unhealthy, and can be freed: %s', async (program) => {
    const args = ['--quota-backend-bytes', `${QUOTA_BYTES}`, '--backend-batch-limit', '1']
    await using cluster = new EtcdCluster({ program, args })
    await cluster.start()
    const { endpoints } = cluster
    // With a prefix, the command finds no key of an earlier client, and must not need to write one.
    await using dure = await open({
      engine: etcd({ endpoints, keyPrefix: 'shop/' }),
      logger: recordingLogger(),
    })
    const health = () => dure.health(patiently)
    const write = () => dure.keyspace('rows').put('a', 'x'.repeat(60_000), patiently)
    const space = { isFull: false, sizeBytes: expect.any(Number), quotaBytes: QUOTA_BYTES }
    expect(await health()).toEqual({ isHealthy: true, connection: expect.anything(), workers: [], space })

    while ((await health()).warning === undefined) await write()
    const nearlyFull = /etcd has used [89]\d% of its storage quota/
    expect(await health()).toMatchObject({
      isHealthy: true,
      space,
      warning: expect.stringMatching(nearlyFull),
    })
    expect(await dure.metrics(patiently)).toMatch(
      /^dure_store_full 0$.*^dure_store_size_bytes [678]\d{6}$.*^dure_store_quota_bytes 8388608$/ms,
    )
    expect(await status(endpoints, '--timeout-ms', '30000')).toMatchObject({
      code: 0,
      stdout: expect.stringMatching(/ up +[67]\.\d MiB +8\.0 MiB/),
      stderr: expect.stringMatching(nearlyFull),
    })

    const fill = async () => {
      for (;;) await write()
    }
    const advice = expect.stringContaining('etcdctl alarm disarm')
    await expect(fill()).rejects.toMatchObject({ code: 'disk', message: advice })
    // etcd may report the error before it has raised the alarm.
    await expect.poll(health, { timeout: 30_000 }).toMatchObject({
      isHealthy: false,
      connection: { state: 'up' },
      space: { isFull: true },
      warning: advice,
    })
    expect(await dure.metrics(patiently)).toContain('\ndure_store_full 1\n')
    const full = await status(endpoints, '--timeout-ms', '30000', '--json')
    expect([full.code, JSON.parse(full.stdout)]).toMatchObject([
      3,
      { members: [{ endpoint: endpoints[0], state: 'full', quota_bytes: QUOTA_BYTES, warning: advice }] },
    ])

    const admin = new EtcdAdmin(endpoints[0]!)
    await admin.compact((await dure.keyspace('rows').get('a', patiently)).version)
    await admin.defragment()
    await admin.disarm()
    await write()
    expect(await health()).toEqual({ isHealthy: true, connection: expect.anything(), workers: [], space })
  })
})

test('dure status reports an etcd member that does not respond', async () => {
  const [port] = await freePorts(1)
  const { code, stdout } = await status([`127.0.0.1:${port}`], '--timeout-ms', '200')
  expect([code, stdout]).toEqual([3, expect.stringContaining(' down ')])
})

test('a full etcd is unhealthy also for a user who may not read its status', async () => {
  await using fake = await FakeEtcd.start()
  fake.isStatusForRoot = true
  await using dure = await open({ engine: etcd(fake.options) })
  expect(await dure.health(patiently)).toMatchObject({ isHealthy: true, space: { isFull: false } })
  fake.isFull = true
  expect(await dure.health(patiently)).toMatchObject({ isHealthy: false, space: { isFull: true } })
})

test('a server that has no status stays healthy, with a warning', async () => {
  await using fake = await FakeEtcd.start()
  await using dure = await open({ engine: etcd(fake.options) })
  expect(await dure.health(patiently)).toMatchObject({
    isHealthy: true,
    warning: expect.stringContaining('cannot check whether the store is full'),
  })
})
