import { Readable } from 'node:stream'
import { expect, test, vi } from 'vitest'
import * as z from 'zod'
import { inVirtualTime } from '../../../src/blocks/core/testing/in-virtual-time.ts'
import { recordingLogger } from '../../../src/blocks/core/testing/recording-logger.ts'
import { embeddedGuarantees } from '../../../src/cluster/node/options/embedded-guarantees.ts'
import { DureError } from '../../../src/entries/index.ts'
import { testDure } from '../../../src/entries/testing.ts'
import { text, utf8 } from '../../../src/foundation/bytes.ts'
import {
  expectContent,
  first,
  hashOf,
  PART,
  pausedPut,
  rowsOf,
  second,
} from '../../support/block-suites/blob-suite.ts'

// `blobSuite` runs on each engine, in `test/engines/directory` and `test/engines/all`.

const HOUR_MS = 3_600_000

const quietDure = () => testDure({ logger: recordingLogger() })

test('replaced, expired and abandoned chunks are collected without further calls', async () => {
  await using dure = await quietDure()
  const blobs = dure.blobs('files')
  await dure.advance(HOUR_MS)
  await blobs.put('a', first)
  await blobs.put('a', second, { ttlMs: 24 * HOUR_MS })
  await pausedPut(blobs, 'b', first)
  await dure.advance(23 * HOUR_MS)
  await expectContent(blobs, 'a', second)
  await dure.advance(2 * HOUR_MS)
  expect((await rowsOf(dure, blobs)).length).toBe(0)
})

test('a clock that is ahead ends no TTL, grace period or upload', () =>
  inVirtualTime(async ({ start, advanceClock }) => {
    const blobs = start().dure.blobs('files')
    await blobs.put('a', first)
    const replaced = (await blobs.get('a'))!
    await blobs.put('a', second, { ttlMs: HOUR_MS })
    const finish = await pausedPut(blobs, 'b', first)
    advanceClock(24 * HOUR_MS)
    await blobs.collect()
    await finish()
    expect(hashOf(await replaced.bytes())).toBe(hashOf(first))
    expect(hashOf(await (await blobs.get('a'))!.bytes())).toBe(hashOf(second))
  }))

test('a slow upload outlasts resumeMs, and reads its source only a few chunks ahead', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure, store } = start()
    const commit = store.commit.bind(store)
    vi.spyOn(store, 'commit').mockImplementation((...call) => sleep(20_000).then(() => commit(...call)))
    let stored = 0
    function* source() {
      for (let read = 0; read < 8 * PART; read += 4_096) {
        expect(read - stored).toBeLessThan(PART)
        yield new Uint8Array(4_096)
      }
    }
    const blobs = dure.blobs('files', { resumeMs: 45_000 })
    await blobs.put('a', source(), { onProgress: ({ storedBytes }) => (stored = storedBytes) })
    expect(stored).toBe(8 * PART)
  }))

test.for([
  ['chunk/', 'failed'],
  ['blob/', 'unknown'],
] as const)(
  'if the write of %s has no response, the outcome is %s, and the source is closed',
  async ([kind, outcome]) => {
    await using dure = await quietDure()
    const commit = dure.store.commit.bind(dure.store)
    vi.spyOn(dure.store, 'commit').mockImplementation(async (transaction) => {
      if (!transaction.operations.some(({ key }) => text(key).includes(kind))) return commit(transaction)
      throw new DureError('timeout', 'no response', { outcome: 'unknown' })
    })
    const source = Readable.from([first, second])
    await expect(dure.blobs('files').put('a', source)).rejects.toMatchObject({ code: 'timeout', outcome })
    if (!source.destroyed) await new Promise((resolve) => source.once('close', resolve))
    expect(source.destroyed).toBe(true)
  },
)

test('a signal ends a put whose source hangs', async () => {
  await using dure = await quietDure()
  const stop = new AbortController()
  const source = new ReadableStream<Uint8Array>({ start: (controller) => controller.enqueue(first) })
  const put = dure.blobs('files').put('a', source, {
    signal: stop.signal,
    onProgress: ({ storedBytes }) => storedBytes === 2 * PART && stop.abort(),
  })
  await expect(put).rejects.toMatchObject({ code: 'aborted', outcome: 'failed' })
  expect(await dure.blobs('files').put('a', first)).toMatchObject({ resumedBytes: 2 * PART })
})

test('arguments are checked, and copied at the call', async () => {
  await using dure = await quietDure()
  const blobs = dure.blobs('files', { schema: z.object({ loss: z.number() }) })
  const [bytes, metadata] = [utf8('abc'), { loss: 1 }]
  const put = blobs.put('a', bytes, { metadata })
  bytes.fill(metadata.loss++)
  expect(await put).toMatchObject({ sha256: hashOf(utf8('abc')), metadata: { loss: 1 } })
  for (const call of [
    () => blobs.put('', bytes),
    () => blobs.put('a', 'model.pt' as never),
    () => blobs.put('a', Readable.from(['text'])),
    () => blobs.put('a', bytes, { metadata: { loss: 'low' } as never }),
    () => blobs.prune({} as never),
    () => blobs.prune(undefined as never),
    async () => (await blobs.get('a'))!.stream({ start: 2, end: 1 }),
    async () => dure.blobs('files', { acknowledge: 1 }),
  ])
    await expect(call()).rejects.toMatchObject({ code: 'invalid' })
})

test('blobs keep their content and order when their rows are copied to another keyspace', async () => {
  await using dure = await quietDure()
  const [blobs, copied] = [dure.blobs('files'), dure.blobs('copied')]
  for (const key of ['9', '10']) await blobs.put(key, utf8(key))
  for (const { key, value } of await rowsOf(dure, blobs))
    await dure.store.put(utf8(text(key).replace('files', 'copied')), value)
  expect(await copied.prune({ keepLast: 1 })).toEqual(['9'])
  await expectContent(copied, '10', utf8('10'))
})

test('a whole read checks the SHA-256', async () => {
  await using dure = await quietDure()
  const blobs = dure.blobs('files')
  await blobs.put('a', first)
  const { key, value } = (await rowsOf(dure, blobs, 'blob/'))[0]!
  await dure.store.put(key, utf8(text(value).replace(hashOf(first), hashOf(second))))
  await expect((await blobs.get('a'))!.bytes()).rejects.toThrow('does not match its SHA-256')
})

test("a cluster's node uploads like a remote client, and does not rely on its wall clock", () =>
  inVirtualTime(async ({ start, advanceClock }) => {
    const { dure, store } = start()
    Reflect.set(store, 'guarantees', embeddedGuarantees)
    const blobs = dure.blobs('files')
    await blobs.put('a', first, { ttlMs: HOUR_MS })
    advanceClock(24 * HOUR_MS)
    await blobs.collect()
    expect(dure.store.guarantees.engine).toBe('embedded')
    expect((await rowsOf(dure, blobs, 'chunk/')).length).toBe(17)
  }))

test('a source that has been read is rejected, and the blob remains', async () => {
  await using dure = await quietDure()
  const blobs = dure.blobs('files')
  for (const source of [Readable.from([first]), Readable.toWeb(Readable.from([first])), [first].values()]) {
    await blobs.put('a', source)
    await expect(blobs.put('a', source)).rejects.toThrow('already been read')
    await expectContent(blobs, 'a', first)
  }
  expect((await blobs.put('empty', Readable.from([]))).sizeBytes).toBe(0)
})

const twoPieces = () => Readable.from([first, second])

test.for([twoPieces, () => Readable.toWeb(twoPieces()), () => [first, second].values()])(
  'of two puts of one source, the first stores all of it, and the second is refused (%#)',
  async (create) => {
    await using dure = await quietDure()
    const blobs = dure.blobs('files')
    const source = create()
    const [a, b] = await Promise.allSettled(['a', 'b'].map((key) => blobs.put(key, source)))
    expect(a).toMatchObject({ value: { sizeBytes: first.length + second.length } })
    expect([b, await blobs.get('b')]).toMatchObject([{ reason: { code: 'invalid' } }, undefined])
  },
)

test.for(['before', 'during'])(
  'a stream from which something else reads %s the put is refused',
  async (when) => {
    await using dure = await quietDure()
    const blobs = dure.blobs('files')
    const source = new Readable({ objectMode: true, read() {} })
    const steal = () => source.push(first) && source.read()
    if (when === 'before') steal()
    const put = blobs.put('a', source)
    if (when === 'during') steal()
    source.push(second)
    source.push(null)
    await expect(put).rejects.toThrow('another reader')
    expect(await blobs.get('a')).toBeUndefined()
  },
)

test('a data listener takes nothing from a stream, so it may observe a put', async () => {
  await using dure = await quietDure()
  let seenBytes = 0
  const source = twoPieces().on('data', (piece) => (seenBytes += piece.length))
  const { sizeBytes } = await dure.blobs('files').put('a', source)
  expect([sizeBytes, seenBytes]).toEqual(Array(2).fill(first.length + second.length))
})

test('a dry run of prune returns the keys, and deletes nothing', async () => {
  await using dure = await quietDure()
  const blobs = dure.blobs('files')
  for (const key of ['b', 'a', 'c']) await blobs.put(key, utf8(key))
  expect(await blobs.prune({ keepLast: 1, dryRun: true })).toEqual(['b', 'a'])
  expect(await blobs.prune({ keepLast: 1, dryRun: false })).toEqual(['b', 'a'])
})

test('a blob with outdated metadata is listed without it', async () => {
  const logger = recordingLogger()
  await using dure = await testDure({ logger })
  await dure.blobs('files').put('a', utf8('a'), { metadata: { loss: 'low' } })
  const blobs = dure.blobs('files', { schema: z.object({ loss: z.number() }) })
  await blobs.put('b', utf8('b'), { metadata: { loss: 1 } })
  const listed: unknown[] = []
  for await (const { key, metadata } of blobs.list()) listed.push(key, metadata)
  expect(listed).toEqual(['a', undefined, 'b', { loss: 1 }])
  expect(logger.events()).toEqual(['blob-metadata-unreadable'])
  await expect(blobs.get('a')).rejects.toMatchObject({ code: 'corrupt' })
})
