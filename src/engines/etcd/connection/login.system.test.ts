import { expect, test } from 'vitest'
import { text, utf8 } from '../../../foundation/bytes.ts'
import { etcd } from '../etcd.ts'
import { FakeEtcd } from '../testing/fake-etcd.ts'
import { grpc } from './grpc-status.ts'

const openStore = (fake: FakeEtcd) => etcd(fake.options).open()

const key = utf8('a')

/** Makes many concurrent reads that all need the same login. */
async function readMany(store: Awaited<ReturnType<typeof openStore>>): Promise<void> {
  const reads = Array.from({ length: 50 }, () => store.get(key, { timeoutMs: 20_000 }))
  for (const { value } of await Promise.all(reads)) expect(text(value!)).toBe('found')
}

test('a token that etcd invalidated while the connection was down is not sent with the next login', async () => {
  await using fake = await FakeEtcd.start()
  await using store = await openStore(fake)
  await readMany(store)
  fake.forgetTokens()
  fake.cut()
  await readMany(store)
  expect(fake.logins).toBe(2)
})

test('a token that etcd invalidates on an open connection is replaced by one login that all calls share', async () => {
  await using fake = await FakeEtcd.start()
  await using store = await openStore(fake)
  await readMany(store)
  fake.forgetTokens()
  await readMany(store)
  expect(fake.logins).toBe(2)
})

test('a login that outlasts the first attempt is given more time, and is started at most twice', async () => {
  await using fake = await FakeEtcd.start()
  await using store = await openStore(fake)
  fake.orders.push(...Array.from({ length: 100 }, () => ({ afterMs: 2_500 })))
  await readMany(store)
  expect(fake.logins).toBe(2)
  // Force another slow login, this time on the connection that is already open.
  fake.forgetTokens()
  await readMany(store)
  expect(fake.logins).toBeLessThanOrEqual(4)
}, 30_000)

test('a login that fails with a transient error is retried, and not reported as wrong credentials', async () => {
  await using fake = await FakeEtcd.start()
  await using store = await openStore(fake)
  await readMany(store)
  fake.forgetTokens()
  const timedOut = { status: grpc.unavailable, message: 'etcdserver: request timed out' }
  fake.orders.push(timedOut, timedOut, timedOut, timedOut, timedOut)
  await readMany(store)
  expect(fake.logins).toBe(7)
})

test('a refused login is a permanent error', async () => {
  await using fake = await FakeEtcd.start()
  await using store = await openStore(fake)
  await readMany(store)
  fake.forgetTokens()
  const message = 'etcdserver: authentication failed, invalid user ID or password'
  fake.orders.push({ status: grpc.invalidArgument, message })
  await expect(store.get(key)).rejects.toMatchObject({ code: 'invalid', outcome: 'failed' })
  expect(fake.logins).toBe(2)
})
