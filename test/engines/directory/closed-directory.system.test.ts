import { cpSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { beforeEach, expect, test, vi } from 'vitest'
import { runInProcess } from '../../../src/cli/testing/run-in-process.ts'
import { open } from '../../../src/entries/index.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

const HOUR_MS = 3_600_000

let directory: string
let aheadMs: number
beforeEach(() => {
  directory = temporaryDirectory('closed')
  aheadMs = 0
  const { now } = Date
  const clock = vi.spyOn(Date, 'now').mockImplementation(() => now() + aheadMs)
  return () => {
    clock.mockRestore()
  }
})

test('TTLs pass while a directory is closed, and an earlier clock jump shortens none', {
  timeout: 60_000,
}, async () => {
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

test('idempotency keys and results outlast a closed directory, but not indefinitely', {
  timeout: 60_000,
}, async () => {
  const attempt = async (closedHours: number) => {
    aheadMs += closedHours * HOUR_MS
    await using dure = await open({ directory })
    await dure.createKeyspace('split', { split: 'ring', partitions: 2 })
    await dure.createKeyspace('primary', { copy: 'primary' })
    const once = { idempotencyKey: 'order-1' }
    const indexed = dure.keyspace<number>('indexed', { indexes: { value: { by: (value) => value } } })
    await dure.queue<number, number>('mail').work(() => aheadMs)
    return {
      puts: await Promise.all(
        ['ordinary', 'split', 'primary'].map((name) => dure.keyspace(name).put('a', 1, once)),
      ),
      indexed: await indexed.put('a', 1, once),
      event: await dure.topic('orders').publish(1, once),
      transaction: await dure.transact(async () => aheadMs, once),
      job: await (await dure.queue<number, number>('mail').add(1, once)).result(),
    }
  }
  const first = await attempt(0)
  for (const hours of [64, 64, 1_000, 0]) expect(await attempt(hours)).toEqual(first)
  expect(await attempt(64)).toMatchObject({ transaction: aheadMs, job: aheadMs })
})

test('a wall clock that was behind is reported, and its correction ends no TTL', {
  timeout: 60_000,
}, async () => {
  const warn = vi.fn()
  for (const hours of [0, -1_000, -999, 1]) {
    aheadMs = hours * HOUR_MS
    await using dure = await open({ directory, logger: { warn, error: warn } })
    const sessions = dure.keyspace('sessions')
    await sessions.put(`${hours}`, hours, { ttlMs: 2 * HOUR_MS })
    expect((await sessions.get('0')).exists).toBe(true)
  }
  expect(warn).toHaveBeenCalledWith(expect.anything(), expect.stringContaining('has gone back'))
})

test('dure recover replays the log as the directory applied it', { timeout: 60_000 }, async () => {
  const [data, saved] = [join(directory, 'data'), join(directory, 'saved')]
  const names = ['ordinary', 'split', 'primary']
  const once = { idempotencyKey: 'order-1' }
  {
    await using dure = await open({ directory: data })
    await dure.createKeyspace('split', { split: 'ring', partitions: 2 })
    await dure.createKeyspace('primary', { copy: 'primary' })
    for (const name of names) {
      await dure.keyspace(name).put('a', 'first', once)
      await dure.keyspace(name).put('a', 'second')
    }
  }
  cpSync(join(data, 'tables'), saved, { recursive: true })
  aheadMs = 64 * HOUR_MS
  {
    await using dure = await open({ directory: data })
    for (const name of names) await dure.keyspace(name).put('a', 'first', once)
  }
  // As after a crash, the retries are only in the log.
  cpSync(saved, join(data, 'tables'), { recursive: true })
  const recovered = await runInProcess(['recover', '--directory', data, '--yes-lose-unconfirmed-writes'])
  expect(recovered.code, recovered.stderr).toBe(0)
  await using dure = await open({ directory: data })
  for (const name of names) expect.soft((await dure.keyspace(name).get('a')).value, name).toBe('second')
})

test('a damaged clock file is reported and ignored', { timeout: 60_000 }, async () => {
  await (await open({ directory })).close()
  writeFileSync(join(directory, 'clock'), '[[0,"noon"]]')
  const warn = vi.fn()
  await using dure = await open({ directory, logger: { warn, error: warn } })
  expect(warn).toHaveBeenCalledWith(expect.anything(), expect.stringContaining('not an integer'))
  await dure.keyspace('sessions').put('a', 1)
})
