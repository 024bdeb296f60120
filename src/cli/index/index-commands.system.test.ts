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

test('writes from the command line need a flag if an index is unique, and the list shows what they left', async () => {
  const model = new ReferenceModel()
  const run = (line: string, stdin = '') =>
    runInProcess(['--connect', '127.0.0.1:7001', ...line.split(' ')], {
      stdin,
      store: () => new ReferenceStore(model),
    })
  const users = new Dure(new ReferenceStore(model)).keyspace<{ email: string }>('users', {
    indexes: { email: { by: ({ email }) => email, unique: true } },
  })
  const unique = 'the keyspace users has the unique index email'
  await users.put('ann', { email: 'a@b.c' })
  await run('put ann {"email":"a@b.c"} --keyspace old')
  const csv = 'key,email,age\nbob,a@b.c,7\n'
  for (const line of [
    'copy --keyspace old --to-keyspace users',
    'keyspace copy old users',
    'import - --key {key} --keyspace users',
    'put cy 1 --keyspace users',
  ])
    expect((await run(line, csv)).stderr).toContain(unique)
  expect(await Array.fromAsync(users.list())).toHaveLength(1)
  expect((await run('copy --keyspace old --to-keyspace users --allow-duplicates')).stderr).toContain('done')
  expect((await run('import -', csv)).stderr).toContain('for example --key "{key}"')
  expect((await run('import - --key {key}', csv)).stderr).not.toContain('warning')
  const imported = 'import - --key {key} --keyspace users --allow-duplicates'
  expect((await run(imported, csv)).stderr).toMatch(/index email.*without --types.*\nimported/)
  expect((await run(`${imported} --types age=number`, csv)).stderr).not.toContain('--types')
  expect((await run(imported, '{"key":"bob","email":"a@b.c"}')).stderr).not.toContain('--types')
  expect((await run('put cy {"email":"c@b.c"} --keyspace users --allow-duplicates')).stderr).toContain('done')
  expect((await run('index list')).stdout).toContain('ready, 2 rows not yet indexed')

  await expect(users.index('email').ready()).rejects.toMatchObject({ code: 'not-unique' })
  expect(await run('index list')).toMatchObject({
    stdout: expect.stringContaining('ready, 1 duplicated value'),
    stderr: expect.stringContaining('the keys "ann" and "bob"'),
  })
  await users.delete('bob')
  expect((await run('index list')).stdout).toMatch(/ready\n$/)
})

test('a unique index reports the duplicates that were imported before its first use', async () => {
  const model = new ReferenceModel()
  const run = (line: string, stdin = '') =>
    runInProcess(['--connect', '127.0.0.1:7001', ...line.split(' ')], {
      stdin,
      store: () => new ReferenceStore(model),
    })
  await run('import - --key {key} --keyspace users', 'key,email\nann,a@b.c\nbob,a@b.c\n')
  const users = new Dure(new ReferenceStore(model)).keyspace<{ email: string }>('users', {
    indexes: { email: { by: ({ email }) => email, unique: true } },
  })
  await expect(users.index('email').get('a@b.c')).rejects.toThrow('"ann" and "bob"')
  await expect(users.index('email').ready()).rejects.toThrow('"ann" and "bob"')
  await expect(users.put('cy', { email: 'a@b.c' })).rejects.toMatchObject({ code: 'not-unique' })
  expect((await users.index('email').list()).entries).toHaveLength(2)
  expect((await run('index list')).stdout).toContain('ready, 1 duplicated value')
})
