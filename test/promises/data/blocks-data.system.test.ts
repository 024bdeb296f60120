import { mkdtempSync, readFileSync, renameSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest'
import { TestCluster } from '../../../src/cli/testing/command-line.ts'
import { runInProcess } from '../../../src/cli/testing/run-in-process.ts'
import { addressesOf, layoutOf } from '../../../src/cluster/local/layout.ts'
import { open } from '../../../src/entries/index.ts'
import { nodeClock } from '../../../src/runtime/node/node-clock.ts'
import { unpackDirectory } from '../packed-directory.ts'
import { releasesWithBlocks } from '../release/release.ts'
import { hasStudio } from './applications.ts'
import { finishLinks } from './finish-links.ts'
import { finishWork } from './finish-work.ts'
import { WRITTEN_AT_MS } from './shop.ts'

// Not concurrent: together these tests saturate the event loop, and calls time out on a busy machine.
describe.for(releasesWithBlocks)('work that %s left unfinished is completed', (commit) => {
  let directory: string
  beforeAll(() => {
    directory = mkdtempSync(join(tmpdir(), 'dure-promises-'))
    unpackDirectory(readFileSync(join(import.meta.dirname, `testdata/${commit}.br`)), directory)
  })
  afterAll(() => rmSync(directory, { recursive: true, force: true }))

  test('in the directory of a single process', async () => {
    // From `d0fd73ef` on, TTLs pass while a directory is closed. It is opened five minutes after it was written.
    const clock = vi.spyOn(nodeClock, 'wallMs').mockReturnValue(WRITTEN_AT_MS + 5 * 60_000)
    await using dure = await open({ directory: join(directory, 'embedded') }).finally(() =>
      clock.mockRestore(),
    )
    await finishWork(commit, dure.store, { isSplit: true })
  })

  test('on three nodes', async () => {
    const cluster = await TestCluster.create()
    try {
      rmSync(cluster.directory, { recursive: true })
      renameSync(join(directory, 'cluster'), cluster.directory)
      await cluster.up()
      const nodes = addressesOf(layoutOf(3, cluster.basePort))
      await using dure = await open({ connect: nodes.map(({ peer }) => peer) })
      await finishWork(commit, dure.store, { isSplit: true, isCluster: true })
    } finally {
      await cluster.dispose()
    }
  })

  test('in a restored backup', async () => {
    const into = join(directory, 'restored')
    const backup = join(directory, 'backup')
    const { code, stderr } = await runInProcess(['restore', backup, '--into', into, '--embedded'])
    expect(code, stderr).toBe(0)
    await using dure = await open({ directory: into })
    await finishWork(commit, dure.store, { isSplit: true, isRestored: true })
  })

  if (hasStudio(commit))
    test.for(['directory', 'backup'] as const)('in two linked clusters, one of them from its %s', (source) =>
      finishLinks(join(directory, 'links'), source),
    )
})
