import { expect, test } from 'vitest'
import { MemoryDisk } from '../../cluster/storage/testing/memory-disk.ts'
import { utf8 } from '../../foundation/bytes.ts'
import type { Timer } from '../runtime.ts'
import { openFile, promised } from '../testing/promises.ts'
import { stallingDisk } from './stalling-disk.ts'

test('delays only syncs, for the configured time', async () => {
  const asked: number[] = []
  let fire: (() => void) | undefined
  const timer = (delayMs: number, run: () => void): Timer => {
    asked.push(delayMs)
    fire = run
    return { cancel: () => {} }
  }
  const stall = { stallMs: 0 }
  const disk = stallingDisk({ timer }, new MemoryDisk(), stall)
  const file = await openFile(disk, 'a')
  await promised((done) => file.writeSynced(0, utf8('x'), done))
  expect(asked).toEqual([])

  stall.stallMs = 500
  await promised((done) => file.write(0, utf8('y'), done))
  await promised<Uint8Array>((done) => file.read(0, 1, done))
  const syncs = [
    (done: () => void) => file.sync(done),
    (done: () => void) => file.writeSynced(0, utf8('z'), done),
    (done: () => void) => disk.syncDirectory('.', done),
  ]
  for (const sync of syncs) {
    asked.length = 0
    let isDone = false
    sync(() => (isDone = true))
    await expect.poll(() => asked.length, { interval: 1 }).toBe(1)
    while (!isDone) fire!()
    expect(asked.reduce((sum, delayMs) => sum + delayMs)).toBe(500)
  }

  // Delayed syncs complete soon after the stall ends.
  asked.length = 0
  stall.stallMs = 30_000
  const held = promised((done) => file.sync(done))
  await expect.poll(() => asked.length, { interval: 1 }).toBe(1)
  stall.stallMs = 0
  fire!()
  await held
  expect(asked[0]).toBeLessThan(100)
})
