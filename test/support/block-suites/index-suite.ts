import { describe, expect, test } from 'vitest'
import { z } from 'zod'
import { absent, type Dure, type IndexPage } from '../../../src/entries/index.ts'
import { utf8 } from '../../../src/foundation/bytes.ts'
import { prefixRange } from '../../../src/ports/key-value/prefix-range.ts'
import { eventually } from '../waiting.ts'

interface User {
  readonly email?: string
  readonly age: number
}

const PATIENT = { timeoutMs: 30_000 }
const email = { by: (user: User) => user.email, unique: true }
const age = { by: (user: User) => user.age }
const NOT_UNIQUE = { code: 'not-unique' }

const keysOf = async (page: Promise<IndexPage<unknown>>): Promise<string[]> =>
  (await page).entries.map(({ key }) => key)

async function indexRowCount(dure: Dure, keyspace: string, kind = ''): Promise<number> {
  let count = 0
  for await (const _ of dure.store.range(prefixRange(utf8(`+index\0${keyspace}\0${kind}`)))) count++
  return count
}

/** The behaviour of secondary indexes that every engine must show. `clients` returns clients of one store. */
export function indexSuite(clients: () => readonly [Dure, Dure]): void {
  const open = (name: string, client = 0) =>
    clients()[client]!.keyspace<User>(name, { indexes: { email, age } })
  const plain = (name: string) => clients()[1].keyspace<User>(name, { allowDuplicates: ['email'] })

  describe('indexes', () => {
    test('put, delete and commit maintain the entries, and pages follow the index', async () => {
      const users = open('ix-writes')
      for (const [key, years] of Object.entries({ a: 30, b: -1, c: 30, d: 7.5 }))
        await users.put(key, { email: `${key}@x`, age: years })
      await users.put('b', { age: 40 })
      expect(await users.delete('d')).toEqual({ existed: true })
      const operations = [{ kind: 'put', key: 'e', value: { email: 'b@x', age: 5 } }] as const
      expect(await users.commit({ operations })).toMatchObject({ committed: true, existed: [false] })
      expect(await users.index('email').get('b@x')).toMatchObject({ key: 'e', value: { age: 5 } })
      expect((await users.index('email').get('d@x')).exists).toBe(false)
      const byAge = users.index('age')
      const { next } = await byAge.list({ reverse: true, limit: 2 })
      expect(await keysOf(byAge.list({ reverse: true, after: next }))).toEqual(['a', 'e'])
      expect(await keysOf(byAge.list({ from: 30, to: 40 }))).toEqual(['a', 'c'])
      expect(await users.query({ index: 'age', where: (user) => user.age > 5, limit: 1 })).toMatchObject({
        entries: [{ key: 'a' }],
        index: 'age',
      })
      for (const order of [{ index: 'age' }, { sort: 'age' }] as const)
        expect((await users.query({ ...order, where: 'age > 5', limit: 1 })).entries).toMatchObject([
          { key: 'a' },
        ])
      expect(await indexRowCount(clients()[0], 'ix-writes', 'entry')).toBe(7)
      expect(await indexRowCount(clients()[0], 'ix-writes', 'dirty')).toBe(0)
    })

    test('one of several simultaneous writers gets a unique value', async () => {
      const results = await Promise.allSettled(
        Array.from({ length: 6 }, (_, i) =>
          open('ix-race', i % 2).put(`u${i}`, { email: 'a@x', age: i }, PATIENT),
        ),
      )
      const errors = results.flatMap((result) => (result.status === 'rejected' ? [result.reason] : []))
      expect(errors).toMatchObject(Array(5).fill(NOT_UNIQUE))
      expect(errors[0].message).toMatch(/the key "u\d" already has the same value in the unique index email/)
    })

    test('a retry with an idempotency key is recognized after later writes', async () => {
      const users = open('ix-retry')
      const put = () => users.put('a', { email: 'a@x', age: 1 }, { idempotencyKey: 'k', ifVersion: absent })
      const first = await put()
      await users.put('a', { email: 'b@x', age: 2 })
      await users.put('b', { email: 'a@x', age: 3 })
      expect(await put()).toEqual(first)
      expect((await users.get('a')).value?.age).toBe(2)
      await expect(users.delete('a', { idempotencyKey: 'k' })).rejects.toMatchObject({ code: 'invalid' })
      await expect(users.put('a', { email: 'a@x', age: 1 }, { ifVersion: absent })).rejects.toMatchObject({
        code: 'comparison-failed',
      })
    })

    test('a transaction swaps unique values, and its index reads are serializable', async () => {
      const [dure] = clients()
      const users = open('ix-tx')
      await users.put('a', { email: 'a@x', age: 1 })
      await users.put('b', { email: 'b@x', age: 2 })
      await dure.transact(async (tx) => {
        tx.put(users, 'a', { email: 'b@x', age: 1 })
        tx.put(users, 'b', { email: 'a@x', age: 2 })
        expect((await users.index('email').get('a@x', { tx })).key).toBe('b')
      }, PATIENT)
      await expect(dure.transact((tx) => tx.put(users, 'c', { email: 'a@x', age: 3 }))).rejects.toMatchObject(
        NOT_UNIQUE,
      )
      const addOldest = (key: string) =>
        dure.transact(async (tx) => {
          const { entries } = await users.index('age').list({ reverse: true, limit: 1, tx })
          tx.put(users, key, { age: entries[0]!.value.age + 1 })
        }, PATIENT)
      await Promise.all(['c', 'd', 'e'].map(addOldest))
      expect((await users.index('age').list()).entries.map(({ value }) => value.age)).toEqual([1, 2, 3, 4, 5])
    })

    test('the writes of programs that declare no index, or only some, are seen', async () => {
      const users = open('ix-foreign')
      await users.put('a', { email: 'a@x', age: 1 })
      await users.put('b', { email: 'b@x', age: 2 })
      await plain('ix-foreign').put('a', { email: 'c@x', age: 9 })
      await plain('ix-foreign').delete('b')
      await expect(users.put('d', { email: 'c@x', age: 0 })).rejects.toMatchObject(NOT_UNIQUE)
      const older = clients()[1].keyspace<User>('ix-foreign', { indexes: { email } })
      await older.put('e', { email: 'b@x', age: 5 })
      expect(await keysOf(users.index('age').list())).toEqual(['e', 'a'])
      await plain('ix-foreign').put('f', { email: 'b@x', age: 6 })
      await expect(users.index('email').get('b@x')).rejects.toThrow('the keys "e" and "f" both have')
    })

    test('a program that does not declare a unique index cannot put', async () => {
      const [dure] = clients()
      const value = { email: 'a@x', age: 1 }
      await open('ix-undeclared').put('a', value)
      for (const options of [{ indexes: { age } }, {}]) {
        const users = dure.keyspace<User>('ix-undeclared', options)
        for (const write of [
          () => users.put('b', value),
          () => dure.transact((tx) => tx.put(users, 'b', value)),
        ])
          await expect(write()).rejects.toThrow('does not declare the unique index email')
      }
    })

    test('an index is built while rows are written, rebuilt, and dropped', async () => {
      const operations = Array.from({ length: 50 }, (_, i) => ({
        kind: 'put' as const,
        key: `u${i}`,
        value: { age: i },
      }))
      await plain('ix-build').commit({ operations })
      const users = open('ix-build')
      await Promise.all([
        users.index('age').ready(),
        users.put('u1', { age: 100 }, PATIENT),
        plain('ix-build').put('u2', { age: 99 }),
      ])
      expect(await keysOf(users.index('age').list({ from: 49 }))).toEqual(['u49', 'u2', 'u1'])
      const indexes = { age: { by: (user: User) => -user.age, version: 2 } }
      const newer = clients()[1].keyspace<User>('ix-build', { indexes })
      await users.index('email').ready()
      await newer.index('age').ready()
      expect(await keysOf(newer.index('age').list({ limit: 2 }))).toEqual(['u1', 'u2'])
      await expect(users.index('age').list()).rejects.toThrow('is stored with version 2')
      for (const name of ['age', 'email']) expect(await plain('ix-build').dropIndex(name)).toBe(true)
      for (const kind of ['defs', 'entry', 'row', 'dirty', 'build'])
        expect(await indexRowCount(clients()[0], 'ix-build', kind)).toBe(0)
    })

    test.for(['declared', 'foreign', 'rewritten', 'built'])(
      'a %s row keeps its unique value in a release that cannot read it',
      async (kind) => {
        const [dure] = clients()
        const name = `ix-schema-${kind}`
        const release = (ageMax: number) =>
          dure.keyspace(name, {
            schema: z.object({ email: z.string().toLowerCase(), age: z.number().max(ageMax) }),
            indexes: { email, age },
          })
        const [older, newer] = [release(10), release(99)]
        if (kind !== 'built') await newer.index('email').ready()
        if (kind === 'foreign' || kind === 'built') await plain(name).put('owner', { email: 'a@x', age: 50 })
        else await newer.put('owner', { email: 'a@x', age: 50 })
        if (kind === 'rewritten') await plain(name).put('owner', { email: 'A@x', age: 51 })
        const copy = { email: 'a@x', age: 1 }
        await expect(older.put('copy', copy, PATIENT)).rejects.toMatchObject(NOT_UNIQUE)
        await expect(dure.transact((tx) => tx.put(older, 'copy', copy), PATIENT)).rejects.toMatchObject(
          NOT_UNIQUE,
        )
        // Only the newer schema can tell that this row has the value b@x.
        await plain(name).put('upper', { email: 'B@x', age: 60 })
        await older.put('other', { email: 'c@x', age: 1 }, PATIENT)
        await expect(newer.put('copy', { email: 'b@x', age: 1 }, PATIENT)).rejects.toMatchObject(NOT_UNIQUE)
        expect(await keysOf(newer.index('email').list(PATIENT))).toEqual(['owner', 'upper', 'other'])
        expect(await keysOf(newer.index('age').list(PATIENT))).toEqual(['other', 'owner', 'upper'])
        expect(await newer.index('email').state()).toMatchObject({ skipped: [], duplicates: [] })
      },
    )

    test('a release with an older version of a unique index only deletes, until the index is dropped', async () => {
      const [dure] = clients()
      const older = open('ix-rollback')
      const value = { email: 'a@x', age: 1 }
      await older.put('a', value)
      await older.put('b', { age: 2 })
      await dure
        .keyspace<User>('ix-rollback', { indexes: { age, email: { ...email, version: 2 } } })
        .index('email')
        .ready()
      for (const write of [
        () => older.put('c', value),
        () => older.commit({ operations: [{ kind: 'put', key: 'c', value }] }),
        () => dure.transact((tx) => tx.put(older, 'c', value)),
      ])
        await expect(write()).rejects.toThrow('dure index drop ix-rollback email')
      await older.delete('b')
      await plain('ix-rollback').dropIndex('email')
      await expect(older.put('c', value, PATIENT)).rejects.toMatchObject(NOT_UNIQUE)
      await older.put('c', { email: 'c@x', age: 1 }, PATIENT)
      await older.index('email').ready()
    })

    test('a bound of another type than the values is refused', async () => {
      const [dure] = clients()
      const users = dure.keyspace<User>('ix-bounds', {
        indexes: { age, pair: { by: (user) => ['x', user.age] } },
      })
      await users.put('a', { age: 1 })
      const to = new Date()
      for (const read of [
        () => users.index('age').list({ to }),
        () => users.index('age').list({ from: '0' }),
        () => users.index('pair').list({ to: ['x', to] }),
        () => users.query({ index: { name: 'age', to } }),
        () => dure.transact((tx) => users.index('age').list({ to, tx })),
      ])
        await expect(read()).rejects.toThrow(/is a string or a Date, .* pass a number/)
      await expect(users.index('pair').list({ from: 'y' })).rejects.toThrow('pass an array')
      expect(await keysOf(users.index('pair').list({ from: ['w', 5], to: ['x', 2] }))).toEqual(['a'])
    })

    test('entries end with the TTL or the lease of their row', async () => {
      const [dure] = clients()
      const users = open('ix-ttl')
      const lease = await dure.lease({ ttlMs: 30_000 })
      await users.put('a', { email: 'a@x', age: 1 }, { ttlMs: 100 })
      await users.put('b', { email: 'b@x', age: 1 }, { lease })
      await lease.release()
      await eventually(() => indexRowCount(dure, 'ix-ttl', 'entry')).toEqual(0)
      await eventually(() => indexRowCount(dure, 'ix-ttl', 'row')).toEqual(0)
    })
  })
}
