import { expect, test } from 'vitest'
import { Dure } from '../../app/dure.ts'
import { ReferenceModel } from '../../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../ports/key-value/reference/reference-store.ts'
import { runInProcess } from '../testing/run-in-process.ts'

test('ordinary keyspaces are listed once they have a key, and the rows of blocks are not', async () => {
  const model = new ReferenceModel()
  const list = (...args: readonly string[]) =>
    runInProcess(['--connect', '127.0.0.1:7001', 'keyspace', 'list', ...args], {
      store: () => new ReferenceStore(model),
    })
  expect((await list()).stderr).toContain('found no keyspaces')
  const dure = new Dure(new ReferenceStore(model))
  await dure.keyspace<string>('users', { indexes: { name: { by: (name) => name } } }).put('1', 'ann')
  for (const name of ['users', 'users-2']) await dure.keyspace(name).put('2', 'bob')
  expect((await list()).stdout).toMatch(/^KEYSPACE .*\nusers +ordinary .*\nusers-2 +ordinary .*\n$/)
  expect((await list('--json')).stdout).toBe(
    '{"name":"users","ordinary":true}\n{"name":"users-2","ordinary":true}\n',
  )
})
