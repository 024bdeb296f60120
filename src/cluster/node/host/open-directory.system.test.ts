import { mkdirSync, rmSync } from 'node:fs'
import { beforeEach, expect, test } from 'vitest'
import { temporaryDirectory } from '../../../../test/support/temporary-directory.ts'
import { Dure } from '../../../app/dure.ts'
import { text, utf8 } from '../../../foundation/bytes.ts'
import { openDirectory } from './open-directory.ts'

let directory: string
beforeEach(() => {
  directory = temporaryDirectory('embedded')
})

test('a second call of close() also waits until the directory can be opened again', async () => {
  const store = await openDirectory(directory)
  await store.put(utf8('a'), utf8('1'))
  void store.close()
  await store.close()

  const again = await openDirectory(directory)
  const found = await again.get(utf8('a'))
  expect(found.exists && text(found.value)).toBe('1')
  await again.close()
})

test('a cursor is valid after its directory is reopened, but not in a new directory at the same path', async () => {
  const first = await openDirectory(directory)
  for (let i = 0; i < 20; i++) await first.put(utf8('a'), utf8('1'))
  const cursor = await first.cursor()
  await first.close()
  const again = await openDirectory(directory)
  await expect(again.watch({ from: utf8(''), to: undefined }, { from: cursor }).ready).resolves.toBe(cursor)
  await again.close()

  rmSync(directory, { recursive: true })
  mkdirSync(directory)
  const other = await openDirectory(directory)
  const watch = other.watch({ from: utf8(''), to: undefined }, { from: cursor })
  await expect(watch.ready).rejects.toMatchObject({ code: 'compacted' })
  await other.close()
})

test('a store that closes right after a cross-partition commit has all its writes when it is reopened', async () => {
  const first = new Dure(await openDirectory(directory))
  await first.createKeyspace('visits', { split: 'range', at: ['m'] })
  const both = ['a', 'z'].map((key) => ({ kind: 'put', key, value: 1 }) as const)
  await first.keyspace('visits').commit({ operations: both })
  await first.close()
  const again = new Dure(await openDirectory(directory))
  const visits = again.keyspace<number>('visits')
  expect([(await visits.get('a')).value, (await visits.get('z')).value]).toEqual([1, 1])
  await again.close()
})
