import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { exitCodes } from '../../src/cli/exit-code.ts'
import { ask } from '../support/servers/ask.ts'
import { createServers, homesOf, keyOf, openTestStores } from '../support/servers/open-test-stores.ts'
import { connect } from '../support/servers/postgres-databases.ts'
import { PostgresServer, requirePostgres } from '../support/servers/postgres-server.ts'
import { dure } from './run-command.ts'

test.each([
  ['stores status', 'needs the servers of openStores'],
  ['queue list --store 1', '--store needs the servers of openStores'],
  ['queue list --store one', 'Use the number of a store'],
  ['stores status --server postgres://app:secret@127.0.0.1/shop?a=b', 'entry 1 of --server is not NAME='],
  [
    'stores status --server a=postgres://127.0.0.1/x --server a=postgres://127.0.0.1/y',
    'names the server a twice',
  ],
  ['stores move 1 b --server a=postgres://127.0.0.1/x', 'no server is named "b": use one of a'],
  ['stores move 1 postgres://app:secret@127.0.0.1/y --server a=postgres://127.0.0.1/x', 'no server is named'],
  ['stores rebalance --without a --server a=postgres://127.0.0.1/x', '--without names every server'],
])('dure %s is refused before it connects', async (line, message) => {
  const { code, stderr } = await dure({}, line)
  expect([code, stderr]).toEqual([exitCodes.usage, expect.stringContaining(message)])
  expect(stderr).not.toContain('secret')
})

describe.runIf(requirePostgres())('the commands for many stores', { timeout: 120_000 }, () => {
  let server: PostgresServer
  beforeAll(() => (server = new PostgresServer('fsync = off\n')).start(), 60_000)
  afterAll(() => server[Symbol.asyncDispose]())

  test('never create stores', async () => {
    const servers = await createServers(server.url, 'a')
    for (const line of ['stores status', 'stores rebalance', 'queue list --store 0'])
      expect(await dure(servers, line)).toMatchObject({
        code: exitCodes.usage,
        stderr: expect.stringContaining('there are no stores on server a'),
      })
    expect(await ask(servers.a, `select from pg_namespace where nspname like 'dure%'`)).toEqual([])
  })

  test('move and rebalance stores, and --store finds a store wherever it is', async () => {
    const servers = await createServers(server.url, 'a', 'b')
    const stores = await openTestStores(servers)
    await stores.on(keyOf(stores, 1)).mails.add('hello')
    expect((await dure(servers, 'stores status')).stdout).toMatch(/^a .+ up +1 {2}0\nb .+ up +1 {2}1\n/m)

    const planned = await dure(servers, 'stores rebalance --without b --dry-run --json')
    expect(JSON.parse(planned.stdout)).toEqual({ store: 1, from: 'b', to: 'a', moved: false })
    expect(await homesOf(stores)).toEqual(['a', 'b'])

    expect((await dure(servers, 'stores move 1 a')).stderr).toMatch(/^moved +store 1 from b to a: \d+ rows/m)
    expect((await dure(servers, 'stores move 1 a')).stderr).toContain('unchanged store 1 is open on a')
    expect(JSON.parse((await dure(servers, 'queue list --store 1 --json')).stdout)).toMatchObject({
      waiting: 1,
    })
    expect(await dure(servers, '--store 0 queue list --json')).toEqual({ code: 0, stdout: '', stderr: '' })
    expect((await dure(servers, 'queue list --store 2')).stderr).toContain('use a number from 0 to 1')

    const { stdout, stderr } = await dure(servers, 'stores rebalance --json')
    expect([JSON.parse(stdout), stderr]).toEqual([
      expect.objectContaining({ store: 1, to: 'b', moved: true }),
      '',
    ])
    expect(await homesOf(stores)).toEqual(['a', 'b'])
  })

  test('report a server that is down, and work on the stores of the others', async () => {
    const servers = await createServers(server.url, 'a', 'b')
    await openTestStores(servers, { count: 4 })
    const broken = { ...servers, b: `${servers.b}_missing` }
    const { code, stdout, stderr } = await dure(broken, 'stores status')
    expect([code, stdout]).toEqual([exitCodes.unavailable, expect.stringMatching(/^b .+ down$/m)])
    expect(stderr).toMatch(/store 1 was not found: the server b .+ The same holds for store 3\n2 of 4 stores/)
    expect((await dure(broken, 'stores rebalance --dry-run')).code).toBe(exitCodes.unavailable)
    expect((await dure(broken, 'put greeting 1 --store 0')).code).toBe(exitCodes.fine)
  })

  test('report a move whose mover has died, and rebalance undoes it', async () => {
    const servers = await createServers(server.url, 'a', 'b')
    await openTestStores(servers)
    await ask(
      servers.a,
      `update dure_stores.place set state = 'sealed', peer = 'b', move = gen_random_uuid()`,
    )
    const { code, stdout } = await dure(servers, 'stores status')
    expect([code, stdout]).toEqual([exitCodes.unavailable, expect.stringContaining('(moving: 0)')])
    expect((await dure(servers, 'stores rebalance')).stderr).toMatch(/^reopened +store 0 on a/)
    expect((await dure(servers, 'stores status')).code).toBe(exitCodes.fine)
  })

  test('Ctrl-C undoes a move, and the command says where the store is', async () => {
    const servers = await createServers(server.url, 'a', 'b')
    const stores = await openTestStores(servers, { count: 1 })
    // The seal waits for this transaction.
    const client = await connect(servers.a)
    await client.query('begin; lock table dure_0.origin in row share mode')
    const interrupt = new AbortController()
    const moving = dure(servers, 'stores move 0 b', interrupt.signal)
    const waiting = `select from pg_locks where not granted and relation = 'dure_0.origin'::regclass`
    await expect.poll(() => ask(servers.a, waiting), { timeout: 60_000 }).toHaveLength(1)
    interrupt.abort()
    await client.query('rollback')
    expect(await moving).toMatchObject({
      code: exitCodes.interrupted,
      stderr: expect.stringContaining('Store 0 is open on a'),
    })
    expect(await homesOf(stores)).toEqual(['a'])
  })
})
