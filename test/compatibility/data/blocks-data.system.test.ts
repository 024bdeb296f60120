import { readFileSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest'
import { TestCluster } from '../../../src/cli/testing/command-line.ts'
import { runInProcess } from '../../../src/cli/testing/run-in-process.ts'
import { addressesOf, layoutOf } from '../../../src/cluster/local/layout.ts'
import { etcd } from '../../../src/entries/etcd.ts'
import { type Dure, open } from '../../../src/entries/index.ts'
import { nodeClock } from '../../../src/runtime/node/node-clock.ts'
import { migrateCluster } from '../../support/clusters/migrate-cluster.ts'
import { unpackDirectory } from '../../support/releases/packed-directory.ts'
import { releasesOnEveryStore, releasesWithBlocks } from '../../support/releases/release.ts'
import { EtcdCluster, etcdPrograms, requireEtcd } from '../../support/servers/etcd-cluster.ts'
import { isLong } from '../../support/size.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'
import { hasClinic, hasStudio } from './applications.ts'
import { finishLinks } from './finish-links.ts'
import { finishWork } from './finish-work.ts'
import { WRITTEN_AT_MS } from './shop.ts'

// Not concurrent: together these tests saturate the event loop, and calls time out on a busy machine.
describe.for(releasesWithBlocks)('work that %s left unfinished is completed', (commit) => {
  const isOnEveryStore = releasesOnEveryStore.includes(commit)
  const cleanup = new AsyncDisposableStack()
  let directory: string
  const embedded = once(async () => cleanup.use(await openDirectory(directory)))
  const restored = once(async () => cleanup.use(await openBackup(directory)))
  const cluster = once(() => startCluster(directory, cleanup))
  beforeAll(async () => {
    directory = temporaryDirectory('promises')
    unpackDirectory(readFileSync(join(import.meta.dirname, `testdata/${commit}.br`)), directory)
    // The killed writer's leases last ten more seconds in a cluster, and its migration waits for them. CI starts that wait now.
    // A failure is reported by the store's test.
    if (isLong || !isOnEveryStore) return
    await Promise.allSettled([embedded()])
    await Promise.allSettled([restored(), cluster()])
  })
  afterAll(() => cleanup.disposeAsync())

  test('in the directory of a single process', async () => {
    await using dure = await embedded()
    await finishWork(commit, dure.store, { isSplit: true })
  })

  if (!isOnEveryStore) return

  if (hasStudio(commit))
    test.for(['directory', 'backup'] as const)('in two linked clusters, one of them from its %s', (source) =>
      finishLinks(join(directory, 'links'), source),
    )

  test('in a restored backup', async () => {
    await using dure = await restored()
    await finishWork(commit, dure.store, { isSplit: true, isRestored: true })
  })

  test('on three nodes', async () => {
    await using dure = await open({ connect: await cluster() })
    await finishWork(commit, dure.store, { isSplit: true, isCluster: true })
  })

  if (hasClinic(commit))
    test.runIf(requireEtcd())('on etcd', async () => {
      await using server = new EtcdCluster({ program: etcdPrograms[0]! })
      renameSync(join(directory, 'etcd'), server.directoryOf(0))
      await server.start()
      await using dure = await open({ engine: etcd({ endpoints: server.endpoints }) })
      await expect(dure.keyspace('default').get('a')).rejects.toThrow(/has format 8.*run dure migrate/)
      // The killed writer's session outlives the restart of etcd.
      const migrate = () => runInProcess(['migrate', '--etcd', server.endpoints[0]!])
      await expect.poll(migrate, { timeout: 60_000, interval: 500 }).toMatchObject({
        code: 0,
        stderr: expect.stringMatching(
          /^done +.* rows read.*\nmigrated +the store in etcd has format \d+\n$/s,
        ),
      })
      await finishWork(commit, dure.store, { isSplit: false })
    })
})

function once<Result>(start: () => Promise<Result>): () => Promise<Result> {
  let started: Promise<Result> | undefined
  return () => (started ??= start())
}

/** From `d0fd73ef` on, TTLs pass while a directory is closed. It is opened five minutes after it was written. */
async function openDirectory(written: string): Promise<Dure> {
  using _clock = vi.spyOn(nodeClock, 'wallMs').mockReturnValue(WRITTEN_AT_MS + 5 * 60_000)
  return await open({ directory: join(written, 'embedded') })
}

async function openBackup(written: string): Promise<Dure> {
  const [backup, into] = [join(written, 'backup'), join(written, 'restored')]
  const { code, stderr } = await runInProcess(['restore', backup, '--into', into, '--embedded'])
  expect(code, stderr).toBe(0)
  return open({ directory: into })
}

/** Starts and migrates the cluster, and returns the addresses of its nodes. */
async function startCluster(written: string, cleanup: AsyncDisposableStack): Promise<string[]> {
  const cluster = cleanup.adopt(await TestCluster.create(), (created) => created.dispose())
  rmSync(cluster.directory, { recursive: true })
  renameSync(join(written, 'cluster'), cluster.directory)
  await cluster.up()
  const addresses = addressesOf(layoutOf(3, cluster.basePort)).map(({ peer }) => peer)
  await migrateCluster(addresses)
  return addresses
}
