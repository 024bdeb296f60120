import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { open } from '../../src/entries/index.ts'

const HOUR_MS = 3_600_000

test('TTLs pass while a directory is closed, and an earlier clock jump shortens none', {
  timeout: 60_000,
}, async () => {
  const directory = mkdtempSync(join(tmpdir(), 'dure-closed-'))
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }))
  const { now } = Date
  let aheadMs = 0
  using _clock = vi.spyOn(Date, 'now').mockImplementation(() => now() + aheadMs)
  const names = ['ordinary', 'split', 'primary']
  {
    await using dure = await open({ directory })
    await dure.createKeyspace('split', { split: 'ring', partitions: 2 })
    await dure.createKeyspace('primary', { copy: 'primary' })
    aheadMs += 24 * HOUR_MS
    for (const name of names)
      for (const hours of [3, 5]) await dure.keyspace(name).put(`${hours}`, hours, { ttlMs: hours * HOUR_MS })
  }
  for (const expected of [
    [3, 5],
    [undefined, 5],
    [undefined, undefined],
  ]) {
    aheadMs += 2 * HOUR_MS
    await using dure = await open({ directory })
    const found = await Promise.all(names.map((name) => dure.keyspace(name).getMany(['3', '5'])))
    expect(found.map((entries) => entries.map(({ value }) => value))).toEqual(names.map(() => expected))
  }
})
