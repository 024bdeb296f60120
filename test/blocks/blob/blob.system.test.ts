import { createReadStream } from 'node:fs'
import { join } from 'node:path'
import { expect, test, vi } from 'vitest'
import { runInProcess } from '../../../src/cli/testing/run-in-process.ts'
import { open } from '../../../src/entries/index.ts'
import { testDure } from '../../../src/entries/testing.ts'
import {
  expectContent,
  first,
  PART,
  pausedPut,
  rowsOf,
  second,
} from '../../support/block-suites/blob-suite.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

// These tests need real files. The others are in `blob.test.ts`.

const HOUR_MS = 3_600_000

test.for([{}, { copies: 1 }])(
  'a backup during a replacement has the earlier blob and the resumable upload, with %o',
  { timeout: 60_000 },
  async (options) => {
    const directory = temporaryDirectory('blob')
    const [file, into] = [join(directory, 'backup'), join(directory, 'restored')]
    {
      await using dure = await open({ directory: join(directory, 'original') })
      const blobs = dure.blobs('files', options)
      await blobs.put('a', first)
      await blobs.put('b', [])
      const finish = await pausedPut(blobs, 'a', second)
      await dure.backup(file)
      await finish()
    }
    const { code, stderr } = await runInProcess(['restore', file, '--into', into, '--embedded'])
    expect(code, stderr).toBe(0)

    await using dure = await open({ directory: into })
    const blobs = dure.blobs('files', options)
    await blobs.collect()
    await expectContent(blobs, 'a', first)
    expect(await blobs.put('a', second, { resume: true })).toMatchObject({ resumedBytes: PART })
    expect(await blobs.prune({ keepLast: 1 })).toEqual(['b'])
    await expectContent(blobs, 'a', second)
  },
)

test('time passes while a directory is closed, and the first write collects', {
  timeout: 60_000,
}, async () => {
  const directory = temporaryDirectory('blob')
  {
    await using dure = await open({ directory })
    const blobs = dure.blobs('files')
    await blobs.put('kept', first)
    await blobs.put('kept', second, { ttlMs: 3 * HOUR_MS })
    await blobs.put('expired', first, { ttlMs: HOUR_MS })
    await pausedPut(blobs, 'abandoned', first)
    await blobs.collect()
    expect((await rowsOf(dure, blobs, 'chunk/')).length).toBe(10)
  }
  const { now } = Date
  using _later = vi.spyOn(Date, 'now').mockImplementation(() => now() + 2 * HOUR_MS)
  await using dure = await open({ directory })
  const blobs = dure.blobs('files')
  expect(await blobs.get('expired')).toBeUndefined()
  expect(await blobs.prune({ keepLast: 1 })).toEqual([])
  expect((await rowsOf(dure, blobs, 'chunk/')).length).toBe(3)
  expect((await rowsOf(dure, blobs, 'blob/')).length).toBe(1)
  await expectContent(blobs, 'kept', second)
})

test('a watch resumes after an upload that is larger than the change feed', {
  timeout: 120_000,
}, async () => {
  const directory = temporaryDirectory('blob')
  await using before = await open({ directory })
  const from = await before.store.cursor()
  await before.keyspace('orders').put('a', 1)
  await before.blobs('files').put('a', Array(33).fill(first))
  await before.close()
  await using after = await open({ directory })
  await using watch = after.keyspace('orders').watch({ from })
  expect((await watch[Symbol.asyncIterator]().next()).value).toMatchObject({ key: 'a' })
})

test('the virtual clock waits for a handler that starts the collector and then reads a file', async () => {
  await using dure = await testDure({ realWaitMs: HOUR_MS })
  const queue = dure.queue<number, unknown>('uploads')
  await queue.work(() => dure.blobs('files').put('a', createReadStream(import.meta.filename)))
  await queue.add(1)
  const startMs = Date.now()
  await dure.advance(HOUR_MS)
  expect(await dure.blobs('files').get('a')).toMatchObject({ createdAtMs: startMs })
})
