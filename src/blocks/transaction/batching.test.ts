import { expect, test, vi } from 'vitest'
import type { Dure } from '../../app/dure.ts'
import { text } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import { inVirtualTime } from '../core/testing/in-virtual-time.ts'
import type { TransactOptions } from './transact.ts'

const names = Array.from({ length: 20 }, (_, i) => `n${i}`)

function onSharingStore(body: (dure: Dure) => Promise<void>): Promise<void> {
  return inVirtualTime(({ start }) => {
    const { dure } = start()
    dure.store.prefersSharedCalls = (key) => !text(key).endsWith('apart')
    // Keep one transaction open throughout the test, because a transaction is batched only while another one is open.
    const first = Promise.withResolvers<void>()
    const open = dure.transact(() => first.promise)
    return body(dure).finally(() => {
      first.resolve()
      return open
    })
  })
}

const countsOf = (dure: Dure) => dure.keyspace<number>('counts')

const count = (dure: Dure, name: string, options?: TransactOptions) =>
  dure.transact(async (tx) => {
    const { value = 0 } = await tx.get(countsOf(dure), name)
    tx.put(countsOf(dure), name, value + 1)
    return value + 1
  }, options)

test('concurrent transactions batch their reads and commits, and each gets its own values', () =>
  onSharingStore(async (dure) => {
    for (const [i, name] of names.entries()) await countsOf(dure).put(name, i)
    const calls = [vi.spyOn(dure.store, 'getMany'), vi.spyOn(dure.store, 'commit')]
    expect(await Promise.all(names.map((name) => count(dure, name)))).toEqual(names.map((_, i) => i + 1))
    expect(calls.map(({ mock }) => mock.calls.length)).toEqual([1, 1])
  }))

test('two transactions that each write what the other read are not batched, so there is no write skew', () =>
  onSharingStore(async (dure) => {
    const leave = (me: string, other: string) =>
      dure.transact(async (tx) => {
        if ((await tx.get(countsOf(dure), other)).exists) return 'stays'
        tx.put(countsOf(dure), me, 1)
        return 'leaves'
      })
    expect(await Promise.all([leave('a', 'b'), leave('b', 'a')])).toEqual(['leaves', 'stays'])
  }))

test('a conflict retries only the transaction that had it', () =>
  onSharingStore(async (dure) => {
    const commit = dure.store.commit.bind(dure.store)
    vi.spyOn(dure.store, 'commit').mockImplementationOnce(async (...asked) => {
      await countsOf(dure).put('n7', 10)
      return commit(...asked)
    })
    const counted = await Promise.all(names.map((name) => count(dure, name)))
    expect(counted).toEqual(names.map((name) => (name === 'n7' ? 11 : 1)))
    expect(dure.counts().transactionRuns).toBe(names.length + 1)
    expect((await countsOf(dure).get('n8')).value).toBe(1)
  }))

test('an oversized key, a lost lock and a repeated idempotency key affect only their own transaction', () =>
  onSharingStore(async (dure) => {
    const lost = await dure.lock('till', (lock) => lock)
    const once = { idempotencyKey: 'once' }
    const ended = await Promise.allSettled([
      count(dure, 'a'),
      count(dure, 'b', { holding: lost }),
      count(dure, 'x'.repeat(2_000)),
      count(dure, 'c', once),
      count(dure, 'd', once),
    ])
    expect(ended).toMatchObject([
      { value: 1 },
      { reason: { code: 'lease-lost' } },
      { reason: { code: 'invalid' } },
      { value: 1 },
      { value: 1 },
    ])
    expect((await dure.transact((tx) => tx.list(countsOf(dure)))).map(({ key }) => key)).toEqual(['a', 'c'])
  }))

test('a batched commit without a response has an unknown outcome for all, and is not resent', () =>
  onSharingStore(async (dure) => {
    const silence = new DureError('timeout', 'no answer', { outcome: 'unknown' })
    const commits = vi.spyOn(dure.store, 'commit').mockRejectedValueOnce(silence)
    const ended = await Promise.allSettled(names.map((name) => count(dure, name)))
    expect(ended).toMatchObject(names.map(() => ({ reason: { outcome: 'unknown' } })))
    expect(commits).toHaveBeenCalledOnce()
  }))

test.for([
  ['a signal', 'b', { signal: new AbortController().signal }],
  ['another deadline', 'b', { timeoutMs: 100 }],
  ['a key that the store keeps apart', 'apart', {}],
] as const)('a transaction with %s commits alone', ([, name, options]) =>
  onSharingStore(async (dure) => {
    const commits = vi.spyOn(dure.store, 'commit')
    await Promise.all([count(dure, 'a'), count(dure, name, options)])
    expect(commits).toHaveBeenCalledTimes(2)
  }),
)

test('keys are distinct across keyspaces, and a key that is requested twice is read once', () =>
  onSharingStore(async (dure) => {
    const others = dure.keyspace<number>('others')
    await others.put('a', 5)
    const read = await dure.transact(async (tx) => {
      tx.put(countsOf(dure), 'a', 1)
      return [...(await tx.get(others, ['a', 'a'])), await tx.get(countsOf(dure), 'a')]
    })
    expect(read.map(({ value }) => value)).toEqual([5, 5, 1])
  }))
