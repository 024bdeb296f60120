import { createHash, randomBytes } from 'node:crypto'
import { createReadStream } from 'node:fs'
import { Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { expect, test } from 'vitest'
import { readPage } from '../../../src/blocks/core/rows/read-pages.ts'
import type { Blobs, BlobsOptions, Dure } from '../../../src/entries/index.ts'
import { utf8 } from '../../../src/foundation/bytes.ts'
import { prefixRange } from '../../../src/ports/key-value/prefix-range.ts'
import { eventually } from '../waiting.ts'

/** A multiple of every engine's chunk size. */
export const PART = 512 << 10
export const [first, second] = [randomBytes(2 * PART + 7), randomBytes(2 * PART + 9)]
export const hashOf = (bytes: Uint8Array): string => createHash('sha256').update(bytes).digest('hex')

export async function expectContent(blobs: Blobs, key: string, bytes: Uint8Array): Promise<void> {
  const blob = await blobs.get(key)
  expect(blob).toMatchObject({ key, sizeBytes: bytes.length, sha256: hashOf(bytes) })
  expect(hashOf(await buffer(blob!.stream()))).toBe(hashOf(bytes))
}

export const rowsOf = (dure: Dure, { name }: Blobs, kind = '') =>
  readPage(dure.store, prefixRange(utf8(`dure-blobs-${name}\0${kind}`)), {})

/** Stores the first `PART` bytes, and returns a function that lets the upload finish. */
export async function pausedPut(
  blobs: Blobs,
  key: string,
  bytes: Uint8Array,
): Promise<() => Promise<unknown>> {
  const [stored, resumed] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
  async function* source() {
    yield bytes.subarray(0, PART)
    await resumed.promise
    yield bytes.subarray(PART)
  }
  const put = blobs.put(key, source(), {
    onProgress: ({ storedBytes }) => storedBytes === PART && stored.resolve(),
  })
  await Promise.race([stored.promise, put])
  return () => {
    resumed.resolve()
    return put
  }
}

function* failingAfter(bytes: Uint8Array) {
  yield bytes
  throw new Error('the source broke')
}

/** The behaviour of `dure.blobs` that every engine must show. `clients` returns clients of one store. */
export function blobSuite(clients: () => readonly [Dure, Dure], shared: BlobsOptions = {}): void {
  const open = (name: string, options?: BlobsOptions) =>
    clients().map((dure) => dure.blobs(name + (shared.acknowledge ?? ''), { ...shared, ...options })) as [
      Blobs,
      Blobs,
    ]
  const rows = (blobs: Blobs, kind?: string) => rowsOf(clients()[0], blobs, kind)
  const countAfterCollection = (blobs: Blobs) => blobs.collect().then(async () => (await rows(blobs)).length)

  test('a blob is stored from every kind of source, and read whole or by range', async () => {
    const [blobs, other] = open('sources')
    function* reusing() {
      const reused = Buffer.alloc(100_003)
      for (let at = 0; at < first.length; at += reused.length)
        yield reused.subarray(0, first.copy(reused, 0, at))
    }
    await Promise.all([blobs.put('reused', reusing()), other.put('empty', [])])
    await blobs.put('node', Readable.from([first.subarray(0, PART)]))
    await blobs.put('web', new Blob(['abc']).stream())
    await expectContent(other, 'reused', first)
    await expectContent(other, 'empty', utf8(''))
    await expectContent(other, 'node', first.subarray(0, PART))
    await expectContent(other, 'web', utf8('abc'))
    const blob = (await other.get('reused'))!
    for (const start of [0, PART - 1, PART, first.length - 1, first.length + 1]) {
      for (const end of [start, start + 1, start + 3])
        expect([...(await blob.bytes({ start, end }))]).toEqual([...first.subarray(start, end)])
    }
  })

  test('a failing source leaves the earlier blob, and the next put writes only what differs', async () => {
    const [blobs, other] = open('failing', { graceMs: 0 })
    await blobs.put('a', utf8('earlier'))
    await expect(blobs.put('a', createReadStream('no-such-file'))).rejects.toThrow('ENOENT')
    await expect(blobs.put('a', failingAfter(first))).rejects.toThrow('the source broke')
    await expectContent(other, 'a', utf8('earlier'))
    const changed = Buffer.concat([second.subarray(0, PART), first.subarray(PART)])
    expect(await other.put('a', changed)).toMatchObject({ resumedBytes: PART })
    await expectContent(blobs, 'a', changed)

    await expect(blobs.put('a', failingAfter(first))).rejects.toThrow('the source broke')
    await other.put('a', first.subarray(0, PART))
    expect((await rows(blobs, 'chunk/')).reduce((sum, { value }) => sum + value.length - 4, 0)).toBe(PART)
    await expect(blobs.put('a', first, { sha256: hashOf(second) })).rejects.toThrow('has the SHA-256')
    await expectContent(blobs, 'a', first.subarray(0, PART))
    expect([await blobs.delete('a'), await blobs.delete('a')]).toEqual([true, false])
    expect((await rows(blobs)).length).toBe(0)
  })

  test('the later of two concurrent puts wins, unless the other has resumed its upload', async () => {
    const [blobs, other] = open('concurrent')
    const finish = await pausedPut(blobs, 'a', first)
    expect(await other.get('a')).toBeUndefined()
    await other.put('a', second)
    await finish()
    await expectContent(other, 'a', first)

    const finishLate = await pausedPut(blobs, 'a', second)
    const mixed = Buffer.concat([second.subarray(0, PART), first.subarray(PART)])
    expect(await other.put('a', mixed, { resume: true })).toMatchObject({ resumedBytes: PART })
    await expect(finishLate()).rejects.toMatchObject({ code: 'lease-lost', outcome: 'failed' })
    await expectContent(blobs, 'a', mixed)
  })

  test('a reader keeps its version of a blob during the grace period, and gets an error afterwards', async () => {
    const [blobs, other] = open('readers')
    await blobs.put('a', first)
    const replaced = (await other.get('a'))!
    await blobs.put('a', utf8('new'))
    const deleted = (await other.get('a'))!
    await open('readers', { graceMs: 0 })[0].delete('a')
    expect(hashOf(await replaced.bytes())).toBe(hashOf(first))
    await expect(deleted.bytes()).rejects.toMatchObject({ code: 'snapshot-expired' })
  })

  test('expired blobs and stalled uploads are collected, and the uploader cannot continue', async () => {
    const [blobs, other] = open('expiring', { graceMs: 0 })
    await blobs.put('brief', utf8('x'), { ttlMs: 100 })
    const finish = await pausedPut(blobs, 'stalled', first)
    // Stands for the end of `resumeMs`. A short one could end the upload too early on a slow machine.
    for (const { key } of await rows(blobs, 'hold/')) await clients()[0].store.delete(key)
    await eventually(() => countAfterCollection(other)).toEqual(0)
    await expect(finish()).rejects.toMatchObject({ code: 'lease-lost' })
    expect((await rows(blobs)).length).toBe(0)
  })

  test('a damaged, misplaced or missing chunk is reported', async () => {
    const [blobs] = open('damaged')
    const { store } = clients()[0]
    await blobs.put('a', first)
    const blob = (await blobs.get('a'))!
    const [chunk, next] = await rows(blobs, 'chunk/')
    for (const value of [chunk!.value.with(9, chunk!.value[9]! ^ 1), next!.value]) {
      await store.put(chunk!.key, value)
      await expect(blob.bytes({ end: 1 })).rejects.toThrow('the chunk at byte 0 does not match its checksum')
    }
    await store.delete(chunk!.key)
    await expect(buffer(blob.stream())).rejects.toMatchObject({ code: 'corrupt' })
  })

  test('blobs are listed by key, and pruned in the order in which they were stored', async () => {
    const [blobs, other] = open('pruned')
    for (const key of ['r/8', 'r/9', 'r/10', 'r/11', 's', 'r/8'])
      await blobs.put(key, utf8(key), { metadata: key })
    const listed = (options = {}) =>
      Readable.from(other.list(options))
        .map(({ metadata }) => metadata)
        .toArray()
    expect(await listed({ prefix: 'r/', after: 'r/10', limit: 2 })).toEqual(['r/11', 'r/8'])
    expect(await listed({ prefix: 'r/', after: 's' })).toEqual([])
    expect(await other.prune({ prefix: 'r/', keepLast: 5 })).toEqual([])
    expect(await other.prune({ prefix: 'r/', keepLast: 2 })).toEqual(['r/9', 'r/10'])
    expect(await listed()).toEqual(['r/11', 'r/8', 's'])
  })
}
