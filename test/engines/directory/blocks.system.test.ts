import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { runInProcess } from '../../../src/cli/testing/run-in-process.ts'
import { type Dure, open } from '../../../src/entries/index.ts'
import { ProcessCluster } from '../../../src/proof/clusters/processes/process-cluster.ts'
import { around, aroundSuite } from '../../support/block-suites/around-suite.ts'
import { blobSuite } from '../../support/block-suites/blob-suite.ts'
import { cacheSuite } from '../../support/block-suites/cache-suite.ts'
import { contentionSuite } from '../../support/block-suites/contention-suite.ts'
import { getManySuite } from '../../support/block-suites/get-many-suite.ts'
import { indexSuite } from '../../support/block-suites/index-suite.ts'
import { jobControlSuite } from '../../support/block-suites/job-control-suite.ts'
import { jobHistorySuite } from '../../support/block-suites/job-history-suite.ts'
import { limiterSuite } from '../../support/block-suites/limiter-suite.ts'
import {
  EMPTY,
  type Hook,
  hooksOf,
  keyed,
  latch,
  queueSuite,
} from '../../support/block-suites/queue-suite.ts'
import { remoteWorkerSuite } from '../../support/block-suites/remote-worker-suite.ts'
import { sagaSuite } from '../../support/block-suites/saga-suite.ts'
import { scheduleSuite } from '../../support/block-suites/schedule-suite.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'
import { eventually } from '../../support/waiting.ts'

// `test/engines/all/blocks.system.test.ts` runs the suites on PostgreSQL and etcd.

const PATIENT = { timeout: 60_000 }
const directory = temporaryDirectory('queue')

describe('in a directory', PATIENT, () => {
  let dure: Dure
  beforeAll(async () => {
    dure = await open({ directory: join(directory, 'suite'), around })
  })
  afterAll(() => dure.close())
  queueSuite(() => [dure, dure])
  scheduleSuite(() => [dure, dure])
  limiterSuite(() => [dure, dure])
  cacheSuite(() => [dure, dure])
  aroundSuite(() => dure)
  contentionSuite(() => [dure, dure])
  indexSuite(() => [dure, dure])
  getManySuite(() => [dure, dure])
  describe('blobs', () => blobSuite(() => [dure, dure]))
  describe('job control', () => jobControlSuite(() => [dure, dure]))
  describe('job history', () => jobHistorySuite(() => [dure, dure]))
  describe('remote workers', () => remoteWorkerSuite(() => [dure, dure]))
  sagaSuite(() => [dure, dure])
})

describe('on a cluster', PATIENT, () => {
  const cleanup = new AsyncDisposableStack()
  let clients: readonly [Dure, Dure]
  beforeAll(async () => {
    const { addresses: connect } = cleanup.use(await ProcessCluster.start({ nodeCount: 3 }))
    clients = [cleanup.use(await open({ connect })), cleanup.use(await open({ connect, around }))]
  }, PATIENT.timeout)
  afterAll(() => cleanup.disposeAsync())
  queueSuite(() => clients)
  scheduleSuite(() => clients)
  limiterSuite(() => clients)
  cacheSuite(() => clients)
  aroundSuite(() => clients[1])
  contentionSuite(() => clients)
  indexSuite(() => clients)
  getManySuite(() => clients)
  describe('blobs', () => blobSuite(() => clients))
  describe('blobs with their own replicas', () => blobSuite(() => clients, { acknowledge: 2 }))
  describe('job control', () => jobControlSuite(() => clients))
  describe('job history', () => jobHistorySuite(() => clients))
  describe('remote workers', () => remoteWorkerSuite(() => clients))
  sagaSuite(() => clients)

  test('indexes and createKeyspace exclude each other', async () => {
    const [dure] = clients
    const put = (name: string) =>
      dure.keyspace<number>(name, { indexes: { n: { by: (n) => n } } }).put('a', 1)
    await dure.createKeyspace('ix-split', { split: 'ring', partitions: 2 })
    await expect(put('ix-split')).rejects.toThrow('is a split keyspace')
    await dure.createKeyspace('ix-leaderless')
    await expect(put('ix-leaderless')).rejects.toThrow('is a leaderless keyspace')
    await put('ix-plain')
    await dure.keyspace('ix-plain').delete('a')
    await expect(dure.createKeyspace('ix-plain')).rejects.toThrow('has indexes')
  })
})

test(
  'a restored backup continues running, waiting and delayed jobs, in the order of their key',
  PATIENT,
  async () => {
    const [file, into] = [join(directory, 'backup'), join(directory, 'restored')]
    {
      const gate = latch()
      await using dure = await open({ directory: join(directory, 'original') })
      const queue = dure.queue<Hook>('hooks', keyed({ concurrency: 1 }))
      await queue.addMany([...hooksOf('a', 3), ...hooksOf('b', 2)])
      await dure.queue<Hook>('hooks').add(['none', 0])
      await queue.add(['a', 9], { delayMs: 3_600_000 })
      await using _worker = await queue.work(() => gate.opened, { concurrency: 10 })
      using _open = gate
      await eventually(() => queue.count()).toMatchObject({ waiting: 3, delayed: 1, running: 3 })
      expect((await dure.backup(file)).blocks).toMatchObject([{ kind: 'queues', count: 1, names: ['hooks'] }])
    }
    const { code, stderr } = await runInProcess(['restore', file, '--into', into, '--embedded'])
    expect(code, stderr).toBe(0)

    await using dure = await open({ directory: into })
    // The worker has no `perKey`, so the limits come from the backup.
    const queue = dure.queue<Hook>('hooks')
    const seen: Record<string, string[]> = { a: [], b: [], none: [] }
    await using _worker = await queue.work(
      ({ data: [tenant, n], attempt }) => void seen[tenant]!.push(`job ${n}, attempt ${attempt}`),
      { concurrency: 10 },
    )
    const [interrupted, second, third] = ['job 0, attempt 2', 'job 1, attempt 1', 'job 2, attempt 1']
    await eventually(() => seen).toEqual({
      a: [interrupted, second, third],
      b: [interrupted, second],
      none: [interrupted],
    })
    await eventually(() => queue.count()).toMatchObject({ ...EMPTY, delayed: 1 })
  },
)

test(
  'job control survives a restore: progress, a running debounced job and its successor',
  PATIENT,
  async () => {
    const [file, into] = [join(directory, 'control-backup'), join(directory, 'control-restored')]
    const debounce = { key: 'doc', delayMs: 0 }
    {
      await using dure = await open({ directory: join(directory, 'control') })
      const queue = dure.queue<string>('index')
      const worker = await queue.work((job) => job.report('half').then(() => new Promise(() => {})))
      const { id } = await queue.add('first', { debounce })
      await eventually(() => queue.get(id).state()).toMatchObject({ progress: 'half' })
      for (const data of ['second', 'third']) await queue.add(data, { debounce })
      await dure.backup(file)
      await worker.close({ timeoutMs: 0 })
    }
    const { code, stderr } = await runInProcess(['restore', file, '--into', into, '--embedded'])
    expect(code, stderr).toBe(0)

    await using dure = await open({ directory: into })
    const runs: unknown[] = []
    await using _worker = await dure
      .queue('index')
      .work(({ data, progress }) => void runs.push([data, progress]), { concurrency: 2 })
    await eventually(() => runs).toEqual([
      ['first', 'half'],
      ['third', undefined],
    ])
  },
)
