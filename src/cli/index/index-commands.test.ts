import { expect, test } from 'vitest'
import { Dure } from '../../app/dure.ts'
import { ReferenceModel } from '../../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../ports/key-value/reference/reference-store.ts'
import { runInProcess } from '../testing/run-in-process.ts'

test('indexes are listed, and dropped after a confirmation', async () => {
  const model = new ReferenceModel()
  const run = (...args: readonly string[]) =>
    runInProcess(['--connect', '127.0.0.1:7001', 'index', ...args], {
      store: () => new ReferenceStore(model),
    })
  const dure = new Dure(new ReferenceStore(model))
  const by = (value: string) => value
  await dure.keyspace<string>('users', { indexes: { email: { by, unique: true } } }).put('ann', 'a@b.c')
  await dure.keyspace<string>('cities', { indexes: { name: { by, version: 2 } } }).put('1', 'Seoul')

  expect((await run('list')).stdout).toMatch(
    /^KEYSPACE .*\ncities +name +no +2 +ready\nusers +email +yes +1 +ready/,
  )
  expect(JSON.parse((await run('list', 'users', '--json')).stdout)).toEqual({
    keyspace: 'users',
    name: 'email',
    unique: true,
    version: 1,
    state: 'ready',
  })
  expect((await run('drop', 'users', 'mail', '--yes')).stderr).toContain('use one of email')
  expect((await run('drop', 'users', 'email')).stderr).toContain('add --yes')
  expect((await run('drop', 'users', 'email', '--yes')).stderr).toContain('dropped the index email of users')
  expect((await run('list', 'users')).stderr).toContain('users has no indexes')
  expect((await dure.keyspace('users').get('ann')).value).toBe('a@b.c')
})
