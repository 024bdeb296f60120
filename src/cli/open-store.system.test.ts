import { expect, test } from 'vitest'
import { temporaryDirectory } from '../../test/support/temporary-directory.ts'
import { open } from '../app/open.ts'
import { runInProcess } from './testing/run-in-process.ts'

test('a directory that a program uses as an embedded store is opened directly', async () => {
  const directory = temporaryDirectory('own')
  const run = (...args: readonly string[]) => runInProcess(['--directory', directory, ...args])
  expect((await run('get', 'a')).stderr).toContain('no cluster was started')

  await using dure = await open({ directory })
  await dure.keyspace<number>('default').put('a', 1)
  expect((await run('get', 'a')).stderr).toContain('another process is using this data directory')
  await dure.close()
  expect(await run('get', 'a')).toMatchObject({ code: 0, stdout: '1' })
  expect(await run('lock', 'deploy', '--', process.execPath, '-e', 'process.exit(3)')).toMatchObject({
    code: 3,
  })
  expect((await run('get', 'a', '--node', '1')).stderr).toContain('this is a directory of one process')
})

test.for<[readonly string[], NodeJS.ProcessEnv, string]>([
  [['get', 'a', '--connect', '127.0.0.1:1'], {}, 'use only one of them'],
  [['get', 'a', '--node', '1'], {}, 'this is etcd: omit it'],
  [['get', 'a'], { DURE_ETCD_PASSWORD: 'p' }, 'DURE_ETCD_PASSWORD is set and DURE_ETCD_USERNAME is not'],
  [['member', 'list'], {}, 'use --connect or --directory instead of --etcd'],
])('%j on etcd is refused', async ([args, env, message]) => {
  const { code, stderr } = await runInProcess(['--etcd', '127.0.0.1:1', ...args], { env })
  expect([code, stderr]).toEqual([64, expect.stringContaining(message)])
})

test.for([
  'get a --postgres',
  'migrate --engine',
  'copy --to new --from',
  'copy --from old --to',
  'restore a --into',
  'database status',
])('dure %s reads its URL from the environment', async (line) => {
  const { code, stderr } = await runInProcess([...line.split(' '), 'env:SHOP_URL'])
  expect([code, stderr]).toEqual([64, expect.stringContaining('SHOP_URL is empty or not set')])
})

test('dure database pending reads the URL of each database from the environment', async () => {
  const { code, stderr } = await runInProcess(['database', 'pending', 'shop=env:SHOP_URL'])
  expect([code, stderr]).toEqual([64, expect.stringContaining('SHOP_URL is empty or not set')])
})
