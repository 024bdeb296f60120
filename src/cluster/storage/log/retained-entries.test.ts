import { expect, test } from 'vitest'
import { logIndex } from '../../../foundation/ids.ts'
import type { Entry } from '../../../protocols/raft/entry.ts'
import { entries, group, openTestLog, place, type TestLog } from '../testing/log-harness.ts'
import { MemoryDisk } from '../testing/memory-disk.ts'

const SEGMENT_BYTES = 8_192

/** A log in which group 1 has retained forty compacted entries, about three in each segment. */
async function withRetained(disk = new MemoryDisk()) {
  const opened = await openTestLog(disk, { segmentBytes: SEGMENT_BYTES })
  opened.log.retain(group(1), logIndex(0))
  for (let index = 1; index <= 40; index++)
    await opened.append({ group: group(1), entries: entries(index, index, 1, 2_000) })
  await opened.append({ group: group(1), compacted: place(40) })
  return opened
}

const read = ({ log }: TestLog, index: number, bytesMax = 1) =>
  new Promise<readonly Entry[]>((done) => log.read(group(1), logIndex(index), bytesMax, done))

async function settle(opened: TestLog) {
  for (let i = 0; i < 60; i++) await opened.append({ group: group(2) })
}

test('a read returns at least one entry, and further ones that fit', async () => {
  const opened = await withRetained()
  expect(await read(opened, 1)).toEqual(entries(1, 1, 1, 2_000))
  expect(await read(opened, 1, 4_500)).toEqual(entries(1, 2, 1, 2_000))
  expect(await read(opened, 41)).toEqual([])
})

test('segments are removed as their entries are released', async () => {
  const opened = await withRetained()
  await settle(opened)
  expect(opened.log.retainedBytes).toBeGreaterThan(80_000)
  opened.log.retain(group(1), logIndex(30))
  expect(opened.log.retainedBytes).toBeLessThan(45_000)
  expect(await read(opened, 31)).toHaveLength(1)
  opened.log.retain(group(1), undefined)
  await settle(opened)
  expect(opened.log.sizeBytes).toBeLessThanOrEqual(3 * SEGMENT_BYTES)
})

test('the limit gives up the oldest entries', async () => {
  const opened = await withRetained()
  opened.log.limitRetained(4 * SEGMENT_BYTES)
  expect(opened.log.retainedBytes).toBe(4 * SEGMENT_BYTES)
  expect(await read(opened, 1)).toEqual([])
  expect(await read(opened, 35)).toEqual(entries(35, 35, 1, 2_000))
})

test('a restart removes the retained segments, and loads none of their entries', async () => {
  const disk = new MemoryDisk()
  await withRetained(disk)
  disk.killProcess()
  const opened = await openTestLog(disk, { segmentBytes: SEGMENT_BYTES })
  expect(opened.groups).toMatchObject([{ base: place(40), entries: [], slots: [] }])
  await settle(opened)
  expect(opened.log.sizeBytes).toBeLessThanOrEqual(3 * SEGMENT_BYTES)
})
