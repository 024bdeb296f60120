import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { runInProcess } from '../../src/cli/testing/run-in-process.ts'
import { Client } from '../../src/cluster/client/client.ts'
import { GroupStore } from '../../src/cluster/client/group-store.ts'
import { connectRemote, remoteGuarantees } from '../../src/cluster/client/remote/connect-remote.ts'
import { RemoteTransport } from '../../src/cluster/client/remote/remote-transport.ts'
import { readEnvelopes } from '../../src/cluster/wire/envelope/envelope-reader.ts'
import { EnvelopeWriter } from '../../src/cluster/wire/envelope/envelope-writer.ts'
import { tcpFraming } from '../../src/cluster/wire/frame/tcp-framing.ts'
import { consolePage } from '../../src/dashboard/api/page-html.ts'
import { type Dure, open } from '../../src/entries/index.ts'
import { text, utf8 } from '../../src/foundation/bytes.ts'
import { tokenOf as userToken } from '../../src/foundation/caller.ts'
import { groupId, NODE_ID_MAX, nodeId, term } from '../../src/foundation/ids.ts'
import { ReferenceEventLog } from '../../src/ports/event-log/testing/reference-event-log.ts'
import { absent } from '../../src/ports/key-value/version.ts'
import type { SqlDatabase } from '../../src/ports/sql/sql-database.ts'
import { freePorts } from '../../src/proof/clusters/free-ports.ts'
import { encodeIntent, encodeRecord, intentKey, recordKey } from '../../src/protocols/partitions/intent.ts'
import { characters } from '../../src/protocols/partitions/split-rule.ts'
import { createNodeRuntime } from '../../src/runtime/node/node-runtime.ts'
import { createLog } from '../../src/server/log/log.ts'
import { addFirstUser, readFirstUser } from '../../src/server/process/first-user.ts'
import { parseNodeArguments } from '../../src/server/process/node-arguments.ts'
import { type RunningNode, runNode } from '../../src/server/process/run-node.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'

const directory = temporaryDirectory('users')
const firstUser = join(directory, 'first-user.json')
let firstToken: string
let node: RunningNode
let address: string
let web: string
let administrator: Dure
beforeAll(async () => {
  const [http, peer] = (await freePorts(2)) as [number, number]
  address = `127.0.0.1:${peer}`
  web = `http://127.0.0.1:${http}`
  const line = `--node-id 1 --cluster-id shop --members 1=${address} --http 127.0.0.1:${http} --initialize --found`
  firstToken = (await runInProcess(['user', 'first', 'root', '--out', firstUser])).stdout.trim()
  const given = parseNodeArguments([
    ...line.split(' '),
    '--directory',
    join(directory, 'node'),
    '--first-user',
    firstUser,
  ])
  node = await runNode(
    given,
    createLog({ level: 'error' }),
    (reason) => {
      throw reason
    },
    consolePage(),
  )
  administrator = await open({ connect: [address] })
  for (const name of ['accounts', 'config'])
    await administrator.createKeyspace(name, { split: 'range', at: ['m'] })
})
afterAll(async () => {
  await administrator.close()
  await node.stop()
})

const run = (...line: readonly string[]) =>
  runInProcess(['--connect', address, ...line], { connect: connectRemote })

async function tokenOf(name: string, ...roles: readonly string[]): Promise<string> {
  const { stdout } = await run('user', 'add', name, ...roles.flatMap((role) => ['--role', role]))
  // Without a token, the test would have administrator rights.
  expect(stdout, `a token for ${name}`).toMatch(/^dure_/)
  return stdout.trim()
}

const openAs = async (name: string, ...roles: readonly string[]): Promise<Dure> =>
  open({ connect: [address], token: await tokenOf(name, ...roles) })

test('the audit log records the user of an HTTP request, and whether it was served', async () => {
  const ask = async (path: string, token: string, method = 'GET') => {
    const response = await fetch(web + path, { method, headers: { authorization: `Bearer ${token}` } })
    await response.body?.cancel()
    return response.status
  }
  const [guest, keeper] = [await tokenOf('guest'), await tokenOf('keeper', 'operator')]
  expect(await ask('/v1/backup', guest)).toBe(403)
  expect(await ask('/v1/members/7', guest, 'DELETE')).toBe(403)
  expect(await ask('/metrics', keeper)).toBe(200)
  await ask('/v1/backup', keeper)
  const noted = async () => {
    const { stdout } = await run('audit', '--json')
    const notes = stdout.trim().split('\n')
    return notes
      .map((line) => JSON.parse(line))
      .filter(({ what }) => !what.startsWith('write '))
      .map(({ who, what, served }) => `${who}: ${what}, ${served ? 'served' : 'refused'}`)
  }
  await expect
    .poll(noted)
    .toEqual([
      'guest: take a backup, refused',
      'guest: change the members, refused',
      'keeper: GET /v1/backup, served',
    ])
})

test('the limits of a user apply to both the client protocol and HTTP, and appear in the metrics', async () => {
  const token = await tokenOf('greedy', 'reader:accounts/*', 'operator')
  await using dure = await open({ connect: [address], token })
  const accounts = dure.keyspace('accounts')
  await accounts.get('alice')
  const asked = async (path: string) => {
    // An idle keep-alive connection counts too.
    const headers = { authorization: `Bearer ${token}`, connection: 'close' }
    const response = await fetch(web + path, { headers })
    return [response.status, await response.text()] as const
  }
  expect(await asked('/metrics')).toEqual([200, expect.stringContaining('user="greedy"')])
  // Operators may inspect stored contents. Only administrators may see users and the audit log.
  expect((await asked('/v1/contents?kind=queues'))[0]).toBe(200)
  for (const kind of ['users', 'audit']) expect((await asked(`/v1/contents?kind=${kind}`))[0]).toBe(403)
  await run('user', 'change', 'greedy', '--connections', '1')
  // The client reconnects, which uses up the user's one allowed connection.
  await expect.poll(async () => (await accounts.get('alice')).exists).toBe(false)
  await using another = await open({ connect: [address], token })
  await expect(another.keyspace('accounts').get('alice', { timeoutMs: 200 })).rejects.toMatchObject({
    code: 'overloaded',
    message: expect.stringContaining('greedy may have 1 connections to each node'),
  })
  expect(await asked('/metrics')).toEqual([503, expect.stringContaining('1 connections')])
  const { stdout } = await run('user', 'list')
  expect(stdout).toMatch(/greedy +\S+ +any +any +any +1 /)
})

async function signIn(credentials: string, path = '/'): Promise<string> {
  const headers = {
    authorization: `Basic ${btoa(credentials)}`,
    accept: 'text/html',
    'sec-fetch-dest': 'document',
  }
  const response = await fetch(web + path, { headers })
  await response.text()
  return response.headers.get('www-authenticate') ?? String(response.status)
}
const ASKS_AGAIN = 'Basic realm="dure"'

test('a node without certificates ignores the password that is meant for a proxy', async () => {
  expect(await signIn('proxy:secret')).toBe('200')
})

test.each(['renew', 'remove'])('after user %s, HTTP treats the old token as unknown', async (command) => {
  const credentials = `:${await tokenOf(command)}`
  expect(await signIn(credentials, '/status')).toBe('200')
  await run('user', command, command)
  expect(await signIn(credentials, '/status')).toBe(ASKS_AGAIN)
  await expect.poll(async () => (await run('audit', '--refused')).stdout).toContain(`${command}: come in`)
})

test('a token that was never issued is refused at once, and recorded in the audit log', async () => {
  await using dure = await open({ connect: [address], token: userToken('mallory', 'm'.repeat(43)) })
  await expect(dure.keyspace('accounts').get('alice')).rejects.toMatchObject({ code: 'forbidden' })
  await expect.poll(async () => (await run('audit', '--refused')).stdout).toContain('mallory: come in')
})

test('a client cannot impersonate a member, whatever id it uses', async () => {
  const { term: before } = (await (await fetch(`${web}/status`)).json()) as { readonly term: number }
  const runtime = await createNodeRuntime({ directory, network: { framing: tcpFraming, clusterId: 'shop' } })
  const writer = new EnvelopeWriter()
  const group = groupId(0)
  // The client does not know its id on the node, so it tries several.
  for (let from = NODE_ID_MAX + 1; from < NODE_ID_MAX + 200; from++) {
    const header = { from: nodeId(from), to: nodeId(1), term: term(before + 9) }
    writer.add({ type: 'raft', group, message: { type: 'heartbeat-response', ...header, readContext: 0 } })
  }
  writer.add({ type: 'request', id: 1, group, timeoutMs: 1_000, hops: 0, request: { kind: 'status' } })
  const answered = new Promise<Uint8Array>((resolve) =>
    runtime.network.onMessage((_, message) => resolve(message)),
  )
  runtime.network.send(runtime.network.connect(address), writer.take())
  readEnvelopes(await answered, (envelope) => {
    const json =
      envelope.type === 'response' && envelope.response.status === 'json' ? envelope.response.json : '{}'
    expect(JSON.parse(json)).toMatchObject({ state: 'leader', term: before })
  })
  await runtime.close()
})

test('a user who may locate a partition cannot use that request to count its keys', async () => {
  const network = { framing: tcpFraming, clusterId: '', token: await tokenOf('counter') }
  const runtime = await createNodeRuntime({ directory, network })
  const transport = new RemoteTransport(runtime, [address])
  const where = (group: number, name: string, key: string) =>
    new Promise((resolve) =>
      transport
        .toGroup(groupId(group))
        .request({ kind: 'keyspace', action: 'where', name, key, changes: '' }, 30_000, resolve),
    )
  const answers = [await where(0, '+partitions', '1'), await where(1, '+keyspace', 'x')]
  await runtime.close()
  expect(answers).toMatchObject([{ status: 'json' }, { code: 'invalid' }])
})

test('an idempotency key belongs to its user, also with a new token', async () => {
  const pay = async (token: string, who: string) => {
    await using dure = await open({ connect: [address], token })
    const once = { idempotencyKey: 'k'.repeat(128) }
    const { version } = await dure.keyspace('paid').put('same', 1, once)
    const result = await dure.transact((tx) => {
      tx.put(dure.keyspace('accounts'), who, 1)
      return who
    }, once)
    return { version, result }
  }
  const ann = await pay(await tokenOf('ann', 'writer:*'), 'ann')
  const ben = await pay(await tokenOf('ben', 'writer:*'), 'ben')
  expect([ann.result, ben.result]).toEqual(['ann', 'ben'])
  expect(ben.version).toBeGreaterThan(ann.version)
  expect(await pay((await run('user', 'renew', 'ann')).stdout.trim(), 'again')).toEqual(ann)
})

test.each(['plain', 'accounts'])('a watcher follows the keyspace %s, and cannot read it', async (name) => {
  await using dure = await openAs(`eye-${name}`, `watcher:${name}/*`)
  const keyspace = dure.keyspace(name)
  const watch = keyspace.watch()
  await watch.ready
  const changes = watch[Symbol.asyncIterator]()
  await administrator.keyspace(name).put('seen', 1)
  expect((await changes.next()).value).toMatchObject({ key: 'seen', value: 1 })
  await changes.return?.()
  await expect(keyspace.get('seen')).rejects.toMatchObject({ code: 'forbidden' })
})

const runAs = (token: string, ...line: readonly string[]) =>
  runInProcess(line[0] === 'backup' ? line : ['--connect', address, ...line], {
    env: { DURE_USER_TOKEN: token },
    connect: (options) => connectRemote({ ...options, token }),
  })

test('the member and backup commands run as the user of the token', async () => {
  const token = await tokenOf('visitor')
  for (const line of [
    ['member', 'remove', '7'],
    ['backup', join(directory, 'refused.dure'), '--http', new URL(web).host],
  ])
    expect((await runAs(token, ...line)).stderr).toContain('visitor may not')
})

test('the first user is read from a file, can renew its own token, and is not recreated after its removal', async () => {
  expect(readFileSync(firstUser, 'utf8')).not.toContain(firstToken)
  // It is the oldest record, and the tests before this one write more than the default limit on a slow machine.
  await expect
    .poll(async () => (await run('audit', '--limit', '10000')).stdout)
    .toContain('--first-user: write "+user/root"')
  const { stdout, stderr } = await runAs(firstToken, 'user', 'renew', 'root')
  expect(stderr).not.toContain('not confirmed')
  expect((await runAs(stdout.trim(), 'user', 'list')).stdout).toMatch(/root .* administrator/)
  expect((await run('user', 'remove', 'root')).stderr).not.toContain('not confirmed')
  expect(await addFirstUser(administrator.store, readFirstUser(firstUser))).toBe(false)
})

test('a publisher relays the events of its transactions to an external log', async () => {
  const events = Object.assign(new ReferenceEventLog(), { [Symbol.asyncDispose]: async () => {} })
  const token = await tokenOf('shop', 'writer:placed/*', 'publisher:*', 'locker:dure-outbox')
  await using dure = await open({
    connect: [address],
    token,
    events: { name: 'elsewhere', open: async () => events },
  })
  const [placed, orders] = [dure.keyspace('placed'), dure.topic('orders')]
  await dure.transact((tx) => {
    tx.put(placed, 'o-1', 7)
    tx.publish(orders, 7)
  })
  await expect.poll(async () => (await events.extent('orders')).end).toEqual([1])
})

test('a user with the two-phase commit roles can run a transaction across databases', async () => {
  const sql = { query: async () => ({ rows: [] }) }
  const begin = async () => ({ sql, prepare: async () => {}, rollback: async () => {} })
  const branches = { begin, finish: async () => {}, prepared: async () => [] }
  const database = { transaction: async () => {}, branches } as unknown as SqlDatabase
  await using dure = await openAs('payer', 'writer:+two-phase/*', 'locker:dure-databases/*')
  await using both = dure.databases({ shop: database, bank: database })
  expect(await both.transact(async () => 'paid')).toBe('paid')
})

test('a cross-partition transaction can read one keyspace and write another, as far as the roles of its user allow', async () => {
  await administrator.keyspace('config').put('zone', 'seoul')
  await using dure = await openAs('billing', 'writer:accounts/*', 'reader:config/*')
  const [accounts, config] = [dure.keyspace('accounts'), dure.keyspace('config')]
  await dure.transact(async (tx) => {
    const [zone, none] = await tx.get(config, ['zone', 'absent'])
    expect(none?.exists).toBe(false)
    tx.put(accounts, 'alice', zone!.value)
  })
  expect((await accounts.get('alice')).value).toBe('seoul')
  await expect(dure.transact(async (tx) => tx.put(config, 'zone', 'busan'))).rejects.toMatchObject({
    code: 'forbidden',
  })
  // No key is locked any more.
  await administrator.keyspace('config').put('zone', 'busan', { timeoutMs: 1_000 })
})

test('a reader sees the writes of a committed transaction whose client died before finishing it', async () => {
  const runtime = await createNodeRuntime({ directory, network: { framing: tcpFraming, clusterId: '' } })
  const client = new Client(runtime, new RemoteTransport(runtime, [address]))
  const key = utf8('accounts\0bob')
  const [here, home] = [1, 2].map(
    (id) => new GroupStore(runtime, client.toGroup(groupId(id)), remoteGuarantees),
  )
  const place = { id: 'of-a-dead-client', home: groupId(2), startedMs: 0 }
  await here!.put(intentKey(key), encodeIntent({ ...place, kind: 'put', value: utf8('"paid"') }))
  const parts = [{ group: groupId(1), keys: [characters(key)] }]
  await home!.put(recordKey(place), encodeRecord({ state: 'committed', parts }))
  await using dure = await openAs('watcher', 'reader:accounts/*')
  expect((await dure.keyspace('accounts').get('bob')).value).toBe('paid')
  expect(text((await here!.get(key)).value!)).toBe('"paid"')
  await runtime.close()
})

test('a reader cannot abort a cross-partition transaction, or any part of it', async () => {
  const connect = async (token?: string) => {
    const runtime = await createNodeRuntime({
      directory,
      network: { framing: tcpFraming, clusterId: '', token },
    })
    onTestFinished(() => runtime.close())
    const client = new Client(runtime, new RemoteTransport(runtime, [address]))
    const storeOf = (id: number) => new GroupStore(runtime, client.toGroup(groupId(id)), remoteGuarantees)
    return { here: storeOf(1), home: storeOf(2) }
  }
  const [owner, reader] = [await connect(), await connect(await tokenOf('curious', 'reader:accounts/*'))]
  const [written, read] = [utf8('accounts\0carol'), utf8('accounts\0dave')]
  const place = { id: 'under-way', home: groupId(2), startedMs: 9 }
  const intent = encodeIntent({ ...place, kind: 'put', value: utf8('"paid"') })
  await owner.here.put(intentKey(written), intent)
  const { version } = await owner.here.put(intentKey(read, 'read'), intent)
  const at = { group: groupId(1), key: characters(written) }
  const parts = [{ group: at.group, keys: [written, read].map(characters) }]
  const committed = encodeRecord({ state: 'committed', parts })
  for (const refused of [
    () => reader.home.put(recordKey(place), committed),
    () => reader.home.put(recordKey(place), encodeRecord({ state: 'aborted' })),
    () => reader.home.delete(recordKey(place)),
    () => reader.home.get(recordKey(place)),
    () => reader.here.delete(intentKey(read, 'read'), { ifVersion: version }),
    () =>
      reader.here.resolveTransaction(
        { kind: 'free', ...at, writer: { ...place, id: 'older', startedMs: 0 } },
        {},
      ),
  ])
    await expect(refused()).rejects.toMatchObject({ code: 'forbidden' })
  // Knowing the id grants nothing, and another home partition has no record of this transaction.
  await reader.home.resolveTransaction({ kind: 'abort', home: place.home, secret: place.id }, {})
  await reader.here.resolveTransaction({ kind: 'drop', home: place.home, secret: place.id, parts }, {})
  await reader.here.resolveTransaction(
    { kind: 'read', ...at, version, place: { ...place, home: groupId(99) } },
    {},
  )
  await owner.home.put(recordKey(place), committed, { ifVersion: absent })
  expect((await administrator.keyspace('accounts').get('carol')).value).toBe('paid')
})
