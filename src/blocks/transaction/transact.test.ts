import { describe, expect, test } from 'vitest'
import { Dure } from '../../app/dure.ts'
import { utf8 } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import { inVirtualTime } from '../core/testing/in-virtual-time.ts'
import type { Keyspace } from '../keyspace/keyspace.ts'
import type { TransactOptions } from './transact.ts'
import type { Tx } from './tx.ts'

interface Account {
  readonly balance: number
}

const accountsOf = (dure: Dure) => dure.keyspace<Account>('accounts')

async function withAccounts(balances: Readonly<Record<string, number>>, dure: Dure) {
  const accounts = accountsOf(dure)
  for (const [name, balance] of Object.entries(balances)) await accounts.put(name, { balance })
  return accounts
}

test('tracks each of many keys once, separately for each keyspace', () =>
  inVirtualTime(async ({ start }) => {
    const { dure } = start()
    const [left, right] = [dure.keyspace<number>('left'), dure.keyspace<number>('right')]
    const names = Array.from({ length: 10 }, (_, i) => `key ${i}`)
    const seen = await dure.transact(async (tx) => {
      for (const [i, name] of names.entries()) {
        tx.put(left, name, -1)
        tx.put(right, name, 100 + i)
        tx.put(left, name, i)
      }
      return [...(await tx.get(left, names)), ...(await tx.get(right, names))].map(({ value }) => value)
    })
    expect(seen).toEqual([...names.keys(), ...names.map((_, i) => 100 + i)])
    expect((await left.get('key 9')).value).toBe(9)
  }))

test('reads, writes and returns the result of the function', () =>
  inVirtualTime(async ({ start }) => {
    const { dure } = start()
    const accounts = await withAccounts({ alice: 80, bob: 10 }, dure)
    const receipts = dure.keyspace<string>('receipts')
    const left = await dure.transact(async (tx) => {
      const [alice, bob, carol] = await tx.get(accounts, ['alice', 'bob', 'carol'])
      if (!alice.exists || !bob.exists || carol.exists) throw new Error('other accounts than expected')
      tx.put(accounts, 'alice', { balance: alice.value.balance - 50 })
      tx.put(accounts, 'bob', { balance: bob.value.balance + 50 })
      tx.put(receipts, 'r-1', 'alice to bob')
      return alice.value.balance - 50
    })
    expect(left).toBe(30)
    const [alice, bob, receipt] = [
      await accounts.get('alice'),
      await accounts.get('bob'),
      await receipts.get('r-1'),
    ]
    expect([alice.value, bob.value, receipt.value]).toEqual([
      { balance: 30 },
      { balance: 60 },
      'alice to bob',
    ])
    // All three keys have the same version, so one commit wrote them.
    expect(new Set([alice.version, bob.version, receipt.version]).size).toBe(1)
  }))

test('gets and lists see the earlier writes of the transaction', () =>
  inVirtualTime(async ({ start }) => {
    const { dure } = start()
    const accounts = await withAccounts({ a: 1, b: 2, c: 3 }, dure)
    await dure.transact(async (tx) => {
      tx.put(accounts, 'd', { balance: 4 })
      tx.put(accounts, 'a', { balance: 10 })
      tx.delete(accounts, 'b')
      expect(await tx.get(accounts, 'd')).toMatchObject({ exists: true, value: { balance: 4 } })
      expect((await tx.get(accounts, 'b')).exists).toBe(false)
      const listed = await tx.list(accounts)
      expect(listed.map(({ key, value }) => `${key} ${value.balance}`)).toEqual(['a 10', 'c 3', 'd 4'])
      expect((await tx.list(accounts, { prefix: 'd' })).length).toBe(1)
    })
    expect((await accounts.get('b')).exists).toBe(false)
  }))

test('a function that throws writes nothing, and its error is rethrown', () =>
  inVirtualTime(async ({ start }) => {
    const { dure } = start()
    const accounts = await withAccounts({ alice: 10 }, dure)
    const poor = new Error('not enough money')
    const run = dure.transact(async (tx) => {
      tx.put(accounts, 'alice', { balance: 0 })
      const { value } = await tx.get(accounts, 'alice')
      if (value?.balance === 0) throw poor
    })
    await expect(run).rejects.toBe(poor)
    expect((await accounts.get('alice')).value).toEqual({ balance: 10 })
  }))

test('an error that was caused by inconsistent reads is not rethrown', () =>
  inVirtualTime(async ({ start }) => {
    const [dure, other] = [start().dure, start().dure]
    const accounts = await withAccounts({ alice: 50, bob: 50 }, dure)
    let tries = 0
    const sum = await dure.transact(async (tx) => {
      const alice = await tx.get(accounts, 'alice')
      if (++tries === 1) {
        await accountsOf(other).commit({
          operations: [
            { kind: 'put', key: 'alice', value: { balance: 0 } },
            { kind: 'put', key: 'bob', value: { balance: 100 } },
          ],
        })
      }
      const bob = await tx.get(accounts, 'bob')
      const total = alice.value!.balance + bob.value!.balance
      if (total !== 100) throw new Error(`money came out of nothing: ${total}`)
      return total
    })
    expect({ sum, tries }).toEqual({ sum: 100, tries: 2 })
  }))

test('a stale read from a lagging node is detected, and the next reads are strong', () =>
  inVirtualTime(async ({ start }) => {
    const { dure, store } = start()
    const accounts = await withAccounts({ alice: 10 }, dure)
    const get = store.get.bind(store)
    const old = await get(utf8('accounts\0alice'))
    await accounts.put('alice', { balance: 90 })
    store.get = async (key, options) => (options?.consistency === 'eventual' ? old : get(key, options))
    const seen: number[] = []
    const take = (tx: Tx) =>
      tx.get(accounts, 'alice').then(({ value }) => {
        seen.push(value!.balance)
        if (value!.balance < 40) throw new Error('not enough money')
        tx.put(accounts, 'alice', { balance: value!.balance - 40 })
      })
    await dure.transact(take)
    await dure.transact(take)
    expect(seen).toEqual([10, 90, 50])
    expect((await accounts.get('alice')).value).toEqual({ balance: 10 })
  }))

test('retries when a range that it listed has changed', () =>
  inVirtualTime(async ({ start }) => {
    const [dure, other] = [start().dure, start().dure]
    const bookings = dure.keyspace<string>('bookings')
    const seats: number[] = []
    await dure.transact(async (tx) => {
      const taken = await tx.list(bookings, { prefix: 'room-1/' })
      if (seats.push(taken.length) === 1) await other.keyspace<string>('bookings').put('room-1/bob', 'bob')
      tx.put(bookings, 'room-1/alice', `after ${taken.length}`)
    })
    expect(seats).toEqual([0, 1])
    expect((await bookings.get('room-1/alice')).value).toBe('after 1')
  }))

describe('a contended key', () => {
  test('is updated by each transaction in order, without lost updates', () =>
    inVirtualTime(async ({ start }) => {
      const all = Array.from({ length: 4 }, () => start().dure)
      const [first] = all as [Dure]
      const counter = first.keyspace<number>('counters')
      await counter.put('hits', 0)
      let runs = 0
      const work = all.flatMap((dure) =>
        Array.from({ length: 50 }, () =>
          dure.transact(
            async (tx) => {
              runs++
              const counters = dure.keyspace<number>('counters')
              const { value } = await tx.get(counters, 'hits')
              tx.put(counters, 'hits', value! + 1)
              return value! + 1
            },
            { timeoutMs: 60_000 },
          ),
        ),
      )
      const seen = await Promise.all(work)
      expect(seen.toSorted((a, b) => a - b)).toEqual(Array.from({ length: 200 }, (_, i) => i + 1))
      // Without the conflict queue, each function would run hundreds of times.
      expect(runs).toBeLessThan(200 * 12)
    }))
})

describe('with an idempotency key', () => {
  test('it commits once, and later calls get its result without running the function', () =>
    inVirtualTime(async ({ start }) => {
      const [dure, other] = [start().dure, start().dure]
      let runs = 0
      const transfer = (client: Dure) =>
        client.transact(
          async (tx) => {
            runs++
            const accounts = accountsOf(client)
            const { value } = await tx.get(accounts, 'alice')
            tx.put(accounts, 'alice', { balance: (value?.balance ?? 0) + 1 })
            return { run: runs }
          },
          { idempotencyKey: 'transfer-42' },
        )
      expect(await transfer(dure)).toEqual({ run: 1 })
      expect(await transfer(other)).toEqual({ run: 1 })
      expect(await Promise.all([transfer(dure), transfer(other)])).toEqual([{ run: 1 }, { run: 1 }])
      expect((await accountsOf(dure).get('alice')).value).toEqual({ balance: 1 })
    }))

  test('an error that was caused by a concurrent commit with the same key is not rethrown', () =>
    inVirtualTime(async ({ start }) => {
      const [dure, other] = [start().dure, start().dure]
      await withAccounts({ alice: 50 }, dure)
      const pay = (client: Dure, meanwhile?: () => Promise<unknown>) =>
        client.transact(
          async (tx) => {
            await meanwhile?.()
            const { value } = await tx.get(accountsOf(client), 'alice')
            if (value!.balance < 50) throw new Error('not enough money')
            tx.put(accountsOf(client), 'alice', { balance: value!.balance - 50 })
            return 'paid'
          },
          { idempotencyKey: 'rent' },
        )
      expect(await pay(dure, () => pay(other))).toBe('paid')
    }))

  test('the next attempt resolves a commit that got no response', () =>
    inVirtualTime(async ({ start }) => {
      const { dure, store } = start()
      const counters = dure.keyspace<number>('counters')
      const commit = store.commit.bind(store)
      const unanswered = [true, false]
      store.commit = async (transaction, options) => {
        const arrives = unanswered.shift()
        const answer = arrives === false ? undefined : await commit(transaction, options)
        if (arrives === undefined) return answer!
        throw new DureError('session-expired', 'no record of it', { outcome: 'unknown' })
      }
      const count = (options?: TransactOptions) =>
        dure.transact(async (tx) => {
          const next = ((await tx.get(counters, 'hits')).value ?? 0) + 1
          tx.put(counters, 'hits', next)
          return next
        }, options)
      expect(await count({ idempotencyKey: 'one' })).toBe(1)
      expect(await count({ idempotencyKey: 'two' })).toBe(2)
      unanswered.push(false)
      await expect(count()).rejects.toMatchObject({
        outcome: 'unknown',
        message: expect.stringContaining('idempotencyKey'),
      })
    }))

  test('an undefined key is treated as omitted', () =>
    inVirtualTime(async ({ start }) => {
      const { dure } = start()
      let runs = 0
      const run = () => dure.transact(() => ++runs, { idempotencyKey: undefined })
      expect([await run(), await run()]).toEqual([1, 2])
    }))

  test('concurrent calls return the same result', () =>
    inVirtualTime(async ({ start }) => {
      const all = Array.from({ length: 5 }, () => start().dure)
      const once = { idempotencyKey: 'draw' }
      const drawn = await Promise.all(all.map((dure, i) => dure.transact(() => i, once)))
      expect(new Set(drawn).size).toBe(1)
      expect(await all[0]!.transact(() => 'never', once)).toBe(drawn[0])
    }))

  test('a result that cannot be stored is rejected, and nothing is written', () =>
    inVirtualTime(async ({ start }) => {
      const { dure } = start()
      const accounts = accountsOf(dure)
      const run = dure.transact(
        (tx) => {
          tx.put(accounts, 'alice', { balance: 1 })
          return new Map([['a', 1]])
        },
        { idempotencyKey: 'k' },
      )
      await expect(run).rejects.toMatchObject({ code: 'invalid' })
      expect((await accounts.get('alice')).exists).toBe(false)
    }))
})

describe('errors', () => {
  const codeOf = (call: Promise<unknown>) =>
    call.then(
      () => 'fine',
      ({ code }: DureError) => code,
    )

  test('a function that never returns times out', () =>
    inVirtualTime(async ({ start }) => {
      const { dure } = start()
      const run = dure.transact(() => new Promise(() => {}), { timeoutMs: 20 })
      await expect(run).rejects.toMatchObject({
        code: 'timeout',
        outcome: 'failed',
        message: expect.stringContaining('within 20 ms'),
      })
    }))

  test('a signal aborts the transaction', () =>
    inVirtualTime(async ({ start }) => {
      const { dure } = start()
      const controller = new AbortController()
      const run = dure.transact(() => new Promise(() => {}), { signal: controller.signal })
      controller.abort()
      expect(await codeOf(run)).toBe('aborted')
    }))

  test('a nested transaction is rejected, but a later one is not', () =>
    inVirtualTime(async ({ start }) => {
      const { dure } = start()
      const accounts = accountsOf(dure)
      const nested = dure.transact(() => dure.transact((tx) => tx.put(accounts, 'a', { balance: 1 })))
      await expect(nested).rejects.toMatchObject({
        code: 'invalid',
        message: expect.stringContaining('`tx`'),
      })
      const later = await dure.transact(() => ({ go: async () => dure.transact(() => 'fine') }))
      expect(await later.go()).toBe('fine')
    }))

  test('calls on tx after the function has returned are rejected', () =>
    inVirtualTime(async ({ start }) => {
      const { dure } = start()
      const tx = await dure.transact((given) => ({ given }))
      expect(() => tx.given.put(accountsOf(dure), 'a', { balance: 1 })).toThrow('the transaction has ended')
    }))

  test('rejects an invalid value, a keyspace of another store, and too many keys', () =>
    inVirtualTime(async ({ start, runtime, separateStore }) => {
      const { dure } = start()
      const stranger = new Dure(separateStore(), runtime)
      const accounts = accountsOf(dure)
      expect(await codeOf(dure.transact((tx) => tx.put(accounts, 'a', { balance: Number.NaN })))).toBe(
        'invalid',
      )
      expect(await codeOf(dure.transact((tx) => tx.get(accountsOf(stranger), 'a')))).toBe('invalid')
      const many = dure.transact((tx) => {
        for (let i = 0; i < 129; i++) tx.put(accounts, `a-${i}`, { balance: i })
      })
      await expect(many).rejects.toThrow('the transaction writes more than 128 keys')
      expect(await codeOf(dure.transact(() => 1, { timeout: 5 } as object))).toBe('invalid')
    }))
})

test.for<[string, (tx: Tx, accounts: Keyspace<Account>, dure: Dure, stranger: Dure) => unknown, string]>([
  [
    'a put with ttl',
    (tx, accounts) => tx.put(accounts, 'a', { balance: 1 }, { ttl: 5 } as object),
    'did you mean "ttlMs"?',
  ],
  [
    'a put with a version',
    (tx, accounts) => tx.put(accounts, 'a', { balance: 1 }, { ifVersion: 5 } as object),
    'read the key with `tx.get`',
  ],
  [
    'a list with another name',
    (tx, accounts) => tx.list(accounts, { prefx: 'a' } as object),
    'did you mean "prefix"?',
  ],
  [
    'the name of a keyspace',
    (tx) => tx.put('accounts' as never, 'a', 1),
    'the keyspace is "accounts": pass what `dure.keyspace(name)` returns',
  ],
  ['the name of a queue', (tx) => tx.add('mails' as never, 1), 'tx.add expects a queue, but got "mails"'],
  ['a topic as a queue', (tx, _, dure) => tx.add(dure.topic('t') as never, 1), 'tx.add expects a queue'],
  ['no saga', (tx) => tx.start(undefined as never, 1, { id: 'a' }), 'pass what `dure.saga` returns'],
  [
    'an event store as a topic',
    (tx, _, dure) => tx.publish(dure.eventStore('e', { initial: 0, evolve: () => 0 }) as never, 1),
    'tx.publish expects a topic',
  ],
  [
    'a topic of another store',
    (tx, _accounts, _dure, stranger) => tx.publish(stranger.topic('orders'), 1),
    'the topic orders belongs to another store',
  ],
])('%s is refused, and nothing is written', ([, write, message]) =>
  inVirtualTime(async ({ start, runtime, separateStore }) => {
    const { dure } = start()
    const accounts = accountsOf(dure)
    const refused = dure.transact(async (tx) => {
      tx.put(accounts, 'b', { balance: 1 })
      await write(tx, accounts, dure, new Dure(separateStore(), runtime))
    })
    await expect(refused).rejects.toMatchObject({
      code: 'invalid',
      message: expect.stringContaining(message),
    })
    expect((await accounts.get('b')).exists).toBe(false)
  }),
)

test('the type of the data follows from the queue, the topic or the saga', () =>
  inVirtualTime(async ({ start }) => {
    const { dure } = start()
    const mails = dure.queue<{ to: string }>('mails')
    const orders = dure.topic<{ total: number }>('orders')
    const trip = dure.saga('trip', (_, input: { days: number }) => input.days)
    const abandoned = dure.transact((tx) => {
      // @ts-expect-error: wrong data
      tx.add(mails, { to: 1 })
      // @ts-expect-error: wrong data
      tx.publish(orders, { total: '1' })
      // @ts-expect-error: wrong input
      tx.start(trip, {}, { id: 'a' })
      throw new Error('rolled back')
    })
    await expect(abandoned).rejects.toThrow('rolled back')
  }))
