import { describe, expect, test, vi } from 'vitest'
import * as z from 'zod'
import { utf8 } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import type { Cursor } from '../../ports/key-value/cursor.ts'
import { ReferenceModel } from '../../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../ports/key-value/reference/reference-store.ts'
import { Keyspace } from './keyspace.ts'
import type { KeyspaceOptions } from './keyspace-options.ts'
import type { UnreadableEntry } from './unreadable-entry.ts'
import { jsonCodec } from './value-codec.ts'

const newStore = () => new ReferenceStore(new ReferenceModel())

async function keysOf(entries: AsyncIterable<{ readonly key: string }>, count = Number.POSITIVE_INFINITY) {
  const keys: string[] = []
  for await (const { key } of entries) if (keys.push(key) === count) break
  return keys
}

async function errorOf(run: () => Promise<unknown>): Promise<DureError> {
  const error = await run().then(
    () => undefined,
    (thrown: unknown) => thrown,
  )
  expect(error).toBeInstanceOf(DureError)
  return error as DureError
}

describe('input validation', () => {
  /** A keyspace without type checks, so that tests can pass invalid arguments. */
  type Untyped = Record<
    'get' | 'put' | 'delete' | 'commit' | 'list' | 'watch',
    (...given: readonly unknown[]) => Promise<unknown>
  >
  const list = (entries: unknown) => keysOf(entries as AsyncIterable<{ key: string }>)

  test.for<[string, (accounts: Untyped) => Promise<unknown>, string]>([
    ['a key that is a number', (accounts) => accounts.get(7), 'the key is 7'],
    ['no key', (accounts) => accounts.delete(undefined), 'the key is undefined'],
    [
      'an operation of an unknown kind',
      (accounts) => accounts.commit({ operations: [{ kind: 'set', key: 'alice', value: 1 }] }),
      'has the kind "set"',
    ],
    [
      'an operation with ttl',
      (accounts) => accounts.commit({ operations: [{ kind: 'put', key: 'alice', value: 1, ttl: 500 }] }),
      'did you mean "ttlMs"?',
    ],
    [
      'a write at an undefined version',
      (accounts) => accounts.put('alice', 1, { ifVersion: undefined }),
      'ifVersion is undefined',
    ],
    [
      'a list with a string as options',
      (accounts) => list(accounts.list('a')),
      'the options of a list must be an object; got "a"',
    ],
    ['a list by range', (accounts) => list(accounts.list({ range: { from: 'b' } })), 'pass `from` and `to`'],
    ['a list by prefx', (accounts) => list(accounts.list({ prefx: 'b' })), 'did you mean "prefix"?'],
    ['a list by a number', (accounts) => list(accounts.list({ prefix: 7 })), 'the prefix is 7'],
    ['a list by null', (accounts) => list(accounts.list({ prefix: null })), 'the prefix is null'],
    ['a list after a cursor', (accounts) => list(accounts.list({ cursor: 'b' })), 'did you mean "from"?'],
    [
      'a list with a string as onUnreadable',
      (accounts) => list(accounts.list({ onUnreadable: 'skip' })),
      'onUnreadable is "skip"',
    ],
    [
      'a read with a string as options',
      (accounts) => accounts.get('alice', 'eventual'),
      'must be an object; got "eventual"',
    ],
    [
      'a read with a misspelled option',
      (accounts) => accounts.get('alice', { consistancy: 'eventual' }),
      'did you mean "consistency"?',
    ],
    [
      'a transaction that compares ranges',
      (accounts) => accounts.commit({ ranges: [], operations: [{ kind: 'delete', key: 'alice' }] }),
      'use `dure.store.commit`',
    ],
    [
      'a transaction that is a list',
      (accounts) => accounts.commit([{ kind: 'delete', key: 'alice' }]),
      'a transaction must be an object; got an array of length 1',
    ],
    ['a watch after a cursor', async (accounts) => accounts.watch({ cursor: 'b' }), 'did you mean "from"?'],
    [
      'a watch of two keys',
      async (accounts) => accounts.watch({ range: ['a', 'b'] }),
      'the range of a watch must be an object; got an array of length 2',
    ],
    [
      'a watch of a range without bounds',
      async (accounts) => accounts.watch({ range: { since: 'a' } }),
      'unknown property "since"',
    ],
    ['a watch up to a key', async (accounts) => accounts.watch({ to: 'b' }), '`range: { from, to }`'],
  ])('%s is refused, and nothing happens', async ([, call, message]) => {
    const accounts = new Keyspace<number>(newStore(), 'accounts')
    await accounts.put('alice', 90)
    const error = await errorOf(() => call(accounts as unknown as Untyped))
    expect(error).toMatchObject({ code: 'invalid', outcome: 'failed' })
    expect(error.message).toContain(message)
    expect((await accounts.get('alice')).value).toBe(90)
  })

  test.for<[string, unknown, unknown, string]>([
    ['no name', undefined, {}, 'the keyspace is called undefined'],
    [
      'an unknown consistency',
      'a',
      { consistency: 'stong' },
      "use 'strong', 'causal', 'read-your-writes' or 'eventual'",
    ],
    ['a misspelled option', 'a', { consistancy: 'eventual' }, 'did you mean "consistency"?'],
    ['a schema as codec', 'a', { codec: z.string() }, 'pass a schema as `schema`'],
    ['an invalid schema', 'a', { schema: { balance: 'number' } }, 'Standard Schema'],
    ['both a schema and a codec', 'a', { schema: z.string(), codec: jsonCodec() }, 'use one of them'],
  ])('a keyspace is not opened with %s', ([, name, options, message]) => {
    const open = () => new Keyspace(newStore(), name as string, options as KeyspaceOptions<unknown>)
    expect(open).toThrow(message)
  })

  test('listed entries and changes can be passed back with their extra fields', async () => {
    const accounts = new Keyspace<number>(newStore(), 'accounts')
    await accounts.put('alice', 90)
    for await (const entry of accounts.list()) {
      const result = await accounts.commit({ comparisons: [entry], operations: [{ kind: 'put', ...entry }] })
      expect(result.committed).toBe(true)
    }
  })

  test('an undefined prefix is refused, but an undefined bound is open', async () => {
    const accounts = new Keyspace<number>(newStore(), 'accounts')
    await accounts.put('alice', 90)
    expect(() => accounts.watch({ prefix: undefined })).toThrow('prefix is undefined')
    await expect(keysOf(accounts.list({ prefix: undefined }))).rejects.toThrow('prefix is undefined')
    expect(await keysOf(accounts.list({ from: undefined, to: undefined }))).toEqual(['alice'])
  })

  test('a read uses the consistency of the keyspace by default', async () => {
    const store = newStore()
    const get = vi.spyOn(store, 'get')
    const accounts = new Keyspace(store, 'accounts', { consistency: 'eventual' })
    await accounts.get('alice', { consistency: undefined as never })
    expect(get.mock.lastCall?.[1]).toEqual({ consistency: 'eventual' })
  })
})

describe('a value that is not JSON', () => {
  async function withText() {
    const store = newStore()
    const config = new Keyspace<number>(store, 'config')
    const cursor = await store.cursor()
    await config.put('flags/a', 1)
    await store.put(utf8('config\0flags/b'), utf8('hello'))
    await config.put('flags/c', 3)
    await config.put('other', 4)
    return { config, cursor, store }
  }

  test('is passed to onUnreadable by list and watch, which then continue', async () => {
    const { config, cursor } = await withText()
    const told: UnreadableEntry[] = []
    const onUnreadable = (entry: UnreadableEntry) => void told.push(entry)
    expect(await keysOf(config.list({ prefix: 'flags/', onUnreadable }))).toEqual(['flags/a', 'flags/c'])
    expect(await keysOf(config.watch({ from: cursor, onUnreadable }), 3)).toEqual([
      'flags/a',
      'flags/c',
      'other',
    ])
    const entry = { key: 'flags/b', bytes: utf8('hello'), version: expect.any(Number) }
    expect(told).toMatchObject([entry, entry])
    expect(told[0]!.error).toMatchObject({ code: 'corrupt', message: expect.stringContaining('flags/b') })
  })

  test('ends a list and a watch without onUnreadable, with a cursor to resume from', async () => {
    const { config, cursor } = await withText()
    const listed = await errorOf(() => keysOf(config.list({ prefix: 'flags/' })))
    expect(listed).toMatchObject({
      code: 'corrupt',
      message: expect.stringMatching(/"flags\/b" cannot be read: it is not JSON: .* pass `onUnreadable`$/),
    })
    expect(await keysOf(config.list({ prefix: 'flags/', from: listed.cursor! }))).toEqual(['flags/c'])
    const watched = await errorOf(() => keysOf(config.watch({ from: cursor })))
    expect(watched.code).toBe('corrupt')
    expect(await keysOf(config.watch({ from: watched.cursor! }), 2)).toEqual(['flags/c', 'other'])
  })

  test('ends them when onUnreadable throws, with its error', async () => {
    const { config, cursor } = await withText()
    const onUnreadable = async () => {
      throw new Error('enough')
    }
    await expect(keysOf(config.list({ onUnreadable }))).rejects.toThrow('enough')
    await expect(keysOf(config.watch({ from: cursor, onUnreadable }))).rejects.toThrow('enough')
  })

  test('has no cursor if its key is not UTF-8, because resuming would loop forever', async () => {
    const { config, store } = await withText()
    await store.put(Uint8Array.of(...utf8('config\0a'), 0xff), utf8('hello'))
    expect((await errorOf(() => keysOf(config.list()))).cursor).toBeUndefined()
  })
})

test('a list of a prefix begins at `from` and stays within it', async () => {
  const letters = new Keyspace<number>(newStore(), 'letters')
  for (const key of ['a', 'b1', 'b2', 'c']) await letters.put(key, 1)
  const from = (from: string) => keysOf(letters.list({ prefix: 'b', from }))
  expect([await from('a'), await from('b2'), await from('c')]).toEqual([['b1', 'b2'], ['b2'], []])
})

test('the cursor of a watch that never started is its `from` option', async () => {
  const store = newStore()
  const letters = new Keyspace<number>(store, 'letters')
  const cursor = await store.cursor()
  expect(letters.watch({ from: cursor }).cursor).toBe(cursor)
})

describe('a schema', () => {
  const Account = z.object({
    balance: z.number(),
    currency: z.string().default('KRW'),
    at: z.date().optional(),
  })

  test('is applied to reads: it fills in defaults and revives dates', async () => {
    const store = newStore()
    await new Keyspace(store, 'accounts').put('alice', { balance: 90 })
    const accounts = new Keyspace(store, 'accounts', { schema: Account })
    const cursor = await store.cursor()
    const alice = await accounts.get('alice')
    const currency: string | undefined = alice.value?.currency
    expect(currency).toBe('KRW')
    const at = new Date(5)
    await accounts.put('alice', { ...alice.value!, at }, { ifVersion: alice.version })
    const whole = { value: { balance: 90, currency: 'KRW', at } }
    expect(await accounts.get('alice')).toMatchObject(whole)
    for await (const entry of accounts.list()) expect(entry).toMatchObject(whole)
    for await (const change of accounts.watch({ from: cursor })) {
      expect(change).toMatchObject(whole)
      break
    }
    const older = new Keyspace(store, 'accounts', { codec: jsonCodec(Account) })
    expect(await older.get('alice')).toMatchObject(whole)
  })

  test('rejects invalid values on writes and reads, with its reasons', async () => {
    const store = newStore()
    await new Keyspace(store, 'accounts').put('alice', { balance: '90' })
    await new Keyspace(store, 'accounts').put('bob', { balance: 90, at: '2026-02-30T00:00:00.000Z' })
    const accounts = new Keyspace(store, 'accounts', { schema: Account })
    for (const [key, field] of [
      ['alice', 'balance'],
      ['bob', 'at'],
    ] as const) {
      const read = await errorOf(() => accounts.get(key))
      expect(read).toMatchObject({
        code: 'corrupt',
        message: expect.stringContaining(`fails schema validation (${field}: `),
      })
    }
    const onUnreadable = vi.fn()
    expect(await keysOf(accounts.list({ onUnreadable }))).toEqual([])
    expect(onUnreadable).toHaveBeenCalledTimes(2)
    const written = await errorOf(() => accounts.put('alice', { balance: '90' } as never))
    expect(written).toMatchObject({ code: 'invalid', message: expect.stringContaining('balance: ') })
  })

  test('that belongs to a custom codec and is not a Standard Schema is ignored', async () => {
    const codec = { ...jsonCodec<number>(), schema: { type: 'long' } as never }
    const counts = new Keyspace(newStore(), 'counts', { codec })
    await counts.put('a', 1)
    expect((await counts.get('a')).value).toBe(1)
  })

  test('may be asynchronous', async () => {
    const store = newStore()
    const known = z.string().refine(async (name) => name !== 'nobody')
    const names = new Keyspace(store, 'names', { schema: known })
    const cursor = (await store.cursor()) as Cursor
    await names.put('a', 'alice')
    await new Keyspace(store, 'names').put('b', 'nobody')
    await names.put('c', 'carol')
    expect((await names.get('a')).value).toBe('alice')
    const onUnreadable = vi.fn()
    expect(await keysOf(names.list({ onUnreadable }))).toEqual(['a', 'c'])
    expect(await keysOf(names.watch({ from: cursor, onUnreadable }), 2)).toEqual(['a', 'c'])
    expect(onUnreadable).toHaveBeenCalledTimes(2)
    expect((await errorOf(() => keysOf(names.watch({ from: cursor })))).cursor).toBeDefined()
  })
})

test('an undefined option is treated as omitted, so a wrapper can pass on its own options', async () => {
  const entries = new Keyspace<string>(newStore(), 'cache', { consistency: undefined, codec: undefined })
  const call = { timeoutMs: undefined, signal: undefined }
  const expiry = { ttlMs: undefined, lease: undefined }
  await entries.put('a', 'one', { ...call, ...expiry, idempotencyKey: undefined })
  const operations = [{ kind: 'put', key: 'b', value: 'two', ...expiry }] as const
  await entries.commit({ operations, idempotencyKey: undefined }, call)
  const watch = entries.watch({ from: undefined, signal: undefined })
  await watch.ready
  await entries.delete('a', { ...call, idempotencyKey: undefined })
  expect(await keysOf(watch, 1)).toEqual(['a'])
  expect(await keysOf(entries.list({ limit: undefined }))).toEqual(['b'])
})
