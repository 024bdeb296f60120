import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import { text, utf8 } from '../../../foundation/bytes.ts'
import type { Cursor } from '../../../ports/key-value/cursor.ts'
import type { KeyValueStore } from '../../../ports/key-value/key-value-store.ts'
import { pause } from '../../../proof/clusters/wait-for.ts'
import { grpc } from '../connection/grpc-status.ts'
import { etcd } from '../etcd.ts'
import { FakeEtcd } from '../testing/fake-etcd.ts'
import { cursorOf, positionOf } from './watch-position.ts'

const key = utf8('a')
const everything = { from: new Uint8Array(0) }

/** Advances time by the watch's progress interval until the condition holds. */
async function lookUntil(isSo: () => boolean): Promise<void> {
  while (!isSo()) {
    vi.advanceTimersByTime(2_000)
    await pause(2)
  }
}

describe('a watch starts with a token that etcd has invalidated', () => {
  async function watchOnce(store: KeyValueStore, from: Cursor): Promise<void> {
    for await (const change of store.watch(everything, { from })) {
      expect(change).toMatchObject({ kind: 'put', key })
      return
    }
  }

  /**
   * Opens a store whose next watch the fake rejects with `refusal`. One successful watch runs first, so that the
   * connection's setup requests are already done.
   */
  async function prepare(fake: FakeEtcd, refusal: string) {
    const store = await etcd(fake.options).open()
    const from = await store.cursor()
    await watchOnce(store, from)
    fake.watchRefusal = refusal
    fake.forgetTokens()
    return { store, from, [Symbol.asyncDispose]: () => store.close() }
  }

  const forgotten = 'rpc error: code = Unauthenticated desc = etcdserver: invalid auth token'
  const denied = 'rpc error: code = PermissionDenied desc = etcdserver: permission denied'

  test.each([
    forgotten,
    'rpc error: code = InvalidArgument desc = etcdserver: revision of auth store is old',
    'rpc error: code = InvalidArgument desc = etcdserver: user name is empty',
    denied,
  ])('and continues after one login: "%s"', async (refusal) => {
    await using fake = await FakeEtcd.start()
    await using prepared = await prepare(fake, refusal)
    await watchOnce(prepared.store, prepared.from)
    expect(fake.logins).toBe(2)
  })

  test('and fails if it is still denied after a new login', async () => {
    await using fake = await FakeEtcd.start()
    await using prepared = await prepare(fake, denied)
    fake.refusesWatches = true
    await expect(watchOnce(prepared.store, prepared.from)).rejects.toMatchObject({
      code: 'invalid',
      message: expect.stringContaining('"etcdserver: permission denied": give the role'),
    })
    expect(fake.logins).toBe(2)
  })

  test('and fails if new tokens are invalidated too, or if the login is refused', async () => {
    await using fake = await FakeEtcd.start()
    await using prepared = await prepare(fake, forgotten)
    fake.refusesWatches = true
    await expect(watchOnce(prepared.store, prepared.from)).rejects.toMatchObject({ code: 'invalid' })
    expect(fake.logins).toBe(4)
    const message = 'etcdserver: authentication failed, invalid user ID or password'
    fake.orders.push({ status: grpc.invalidArgument, message })
    await expect(watchOnce(prepared.store, prepared.from)).rejects.toMatchObject({ code: 'invalid' })
    expect(fake.logins).toBe(5)
  })
})

describe('a watch from a cursor', () => {
  async function watchFrom(revision: number, after?: string): Promise<{ seen: string[]; start: number }> {
    await using fake = await FakeEtcd.start()
    fake.revision = 9
    fake.changes = [
      [6, 'a'],
      [7, 'a'],
      [8, 'a'],
      [8, 'b'],
      [8, 'c'],
      [9, 'a'],
    ]
    await using store = await etcd(fake.options).open()
    const { history } = positionOf(await store.cursor())
    const from = cursorOf({ history, revision, key: after === undefined ? undefined : utf8(after) })
    const seen: string[] = []
    for await (const { key, version } of store.watch(everything, { from })) {
      seen.push(`${version}${text(key)}`)
      if (version === 9) break
    }
    return { seen, start: fake.watchStarts[0]! }
  }

  test('begins at its revision, and delivers nothing at or before it', async () => {
    expect(await watchFrom(7)).toEqual({ seen: ['8a', '8b', '8c', '9a'], start: 7 })
  })

  test('in the middle of a commit begins one revision earlier, and continues in that commit', async () => {
    expect(await watchFrom(8, 'b')).toEqual({ seen: ['8c', '9a'], start: 7 })
  })
})

describe('a quiet watch', () => {
  beforeEach(() => void vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] }))
  afterEach(() => void vi.useRealTimers())

  test('advances its cursor even if the user may not query the etcd version', async () => {
    await using fake = await FakeEtcd.start()
    Object.assign(fake, { changes: [], isStatusForRoot: true, reportsProgress: true })
    await using store = await etcd(fake.options).open()
    await using watch = store.watch(everything)
    await watch.ready
    fake.revision = 9 // by writes outside its range
    await lookUntil(() => positionOf(watch.cursor!).revision === 9)
  })
})

describe('a watch for which etcd reports no progress, as 3.6 does while nothing changes,', () => {
  beforeEach(() => void vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] }))
  afterEach(() => void vi.useRealTimers())

  test('stays on a member that serves reads', async () => {
    await using fake = await FakeEtcd.start()
    fake.changes = []
    await using store = await etcd(fake.options).open()
    await using watch = store.watch(everything)
    await watch.ready
    await lookUntil(() => fake.progressRequests > 0)
    const { reads } = fake
    await lookUntil(() => fake.progressRequests > 4)
    expect(fake.watches).toBe(1)
    expect(fake.reads).toBeGreaterThan(reads)
  })

  test('reconnects when its member stops serving reads', async () => {
    await using fake = await FakeEtcd.start()
    fake.changes = []
    await using store = await etcd(fake.options).open()
    await using watch = store.watch(everything)
    await watch.ready
    await lookUntil(() => fake.progressRequests > 0)
    fake.isPartitioned = true
    await lookUntil(() => fake.watches > 1)
  })
})

describe('many watches, when etcd allows few streams per connection,', () => {
  test('all begin, and leave room for reads', async () => {
    await using fake = await FakeEtcd.start({ maxConcurrentStreams: 6 })
    await using store = await etcd(fake.options).open()
    const watches = Array.from({ length: 40 }, () => store.watch(everything))
    const first = await Promise.all(watches.map((watch) => watch[Symbol.asyncIterator]().next()))
    for (const { value } of first) expect(value).toMatchObject({ kind: 'put', key })
    expect(fake.connections).toBe(Math.ceil(40 / 3))
    await Promise.all(Array.from({ length: 40 }, () => store.get(key)))

    for (const watch of watches) await watch.close()
    await vi.waitFor(() => expect(fake.connections).toBe(1), 10_000)
    expect(text((await store.get(key)).value!)).toBe('found')
  })

  test('continue when all connections break', async () => {
    await using fake = await FakeEtcd.start({ maxConcurrentStreams: 6 })
    fake.revision = 2
    await using store = await etcd(fake.options).open()
    const watches = Array.from({ length: 10 }, () => store.watch(everything))
    await vi.waitFor(() => expect(fake.watches).toBe(10), 10_000)
    fake.cut()
    await vi.waitFor(() => expect(fake.watches).toBe(20), 10_000)
    for (const watch of watches) await watch.close()
  })
})
