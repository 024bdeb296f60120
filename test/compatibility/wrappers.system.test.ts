import { expect, test } from 'vitest'
import * as today from '../../src/entries/index.ts'
import { openRelease } from '../support/releases/release.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'
import { Cache } from './cache.ts'

test.for([
  ['release 8c670ad', () => openRelease('8c670ad').load()],
  ['today', async () => today],
] as const)('%s: an undefined option is treated as omitted', async ([, load]) => {
  const directory = temporaryDirectory('wrappers')
  const { open } = await load()
  await using dure = await open({ directory })
  const cache = new Cache(dure)
  const cursor = await dure.cursor()
  await cache.set('a/1', 'one')
  await cache.setAll({ 'a/2': 'two', b: 'three' })
  await cache.set('c', 'for an hour', { ttlMs: 3_600_000 })
  await cache.drop('a/1')
  expect(await cache.keys()).toEqual(['a/2', 'b', 'c'])
  expect(await cache.keys('a/')).toEqual(['a/2'])
  expect(await cache.nextChange(cursor)).toBe('a/1')
})

test('an undefined condition is refused, because it would make the write unconditional', async () => {
  const directory = temporaryDirectory('wrappers')
  await using dure = await today.open({ directory })
  const entries = dure.keyspace<string>('cache')
  await entries.put('a', 'one')
  const refused = { code: 'invalid', outcome: 'failed' }
  await expect(entries.put('a', 'two', { ifVersion: undefined })).rejects.toMatchObject(refused)
  await expect(entries.delete('a', { ifVersion: undefined })).rejects.toMatchObject(refused)
  const operations = [{ kind: 'delete', key: 'a' }] as const
  await expect(entries.commit({ comparisons: undefined, operations })).rejects.toMatchObject(refused)
  expect((await entries.get('a')).value).toBe('one')
})
