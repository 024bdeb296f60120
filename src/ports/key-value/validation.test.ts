import { describe, expect, test } from 'vitest'
import { utf8 } from '../../foundation/bytes.ts'
import { checkedStore } from './checked-store.ts'
import type { KeyValueStore } from './key-value-store.ts'
import { ReferenceModel } from './reference/reference-model.ts'
import { ReferenceStore } from './reference/reference-store.ts'

const key = utf8('a')
const value = utf8('1')

/**
 * The store's methods with untyped arguments, so that tests can pass the invalid values that a JavaScript caller could.
 */
type Untyped = { readonly [Name in keyof KeyValueStore]: (...given: readonly unknown[]) => Promise<unknown> }

const untyped = (store = new ReferenceStore(new ReferenceModel())) =>
  checkedStore(store) as unknown as Untyped

async function rows(range: unknown, options?: unknown): Promise<void> {
  const found = untyped().range(range, options) as unknown as AsyncIterable<unknown>
  for await (const _ of found);
}

const put = (given: object) => ({ operations: [{ kind: 'put', key, value, ...given }] })

describe('a request that could be misread is rejected', () => {
  const cases: readonly [string, (store: Untyped) => unknown, string][] = [
    ['a put with ttl', (store) => store.put(key, value, { ttl: 500 }), 'did you mean "ttlMs"?'],
    ['a put with ttl_ms', (store) => store.put(key, value, { ttl_ms: 500 }), 'did you mean "ttlMs"?'],
    ['a put with a number', (store) => store.put(key, value, 500), 'must be an object; got 500'],
    [
      'a put with holding',
      (store) => store.put(key, value, { holding: {} }),
      'only a transaction can be fenced',
    ],
    ['a put with a version', (store) => store.put(key, value, { version: 5 }), 'did you mean "ifVersion"?'],
    ['a put with ifMatch', (store) => store.put(key, value, { ifMatch: 5 }), 'did you mean "ifVersion"?'],
    [
      'a put with idempotency',
      (store) => store.put(key, value, { idempotency: 'a' }),
      'did you mean "idempotencyKey"?',
    ],
    [
      'a commit with conditions',
      (store) => store.commit({ ...put({}), conditions: [] }),
      'did you mean "comparisons"?',
    ],
    ['a put at no version', (store) => store.put(key, value, { ifVersion: undefined }), '`absent`'],
    ['a put with a string as ttlMs', (store) => store.put(key, value, { ttlMs: '500' }), 'ttlMs is "500"'],
    [
      'a put with a lease by its id',
      (store) => store.put(key, value, { lease: '7' }),
      'the lease of a put is "7"',
    ],
    ['a delete at no version', (store) => store.delete(key, { ifVersion: undefined }), '`absent`'],
    ['a delete with a version', (store) => store.delete(key, { version: 5 }), 'did you mean "ifVersion"?'],
    ['a read with timeout', (store) => store.get(key, { timeout: 5 }), 'did you mean "timeoutMs"?'],
    [
      'a read of any freshness',
      (store) => store.get(key, { consistency: 'weak' }),
      "use 'strong', 'causal', 'read-your-writes' or 'eventual'",
    ],
    [
      'a controller as signal',
      (store) => store.get(key, { signal: new AbortController() }),
      'pass the `signal`',
    ],
    ['a cursor with timeout', (store) => store.cursor({ timeout: 5 }), 'did you mean "timeoutMs"?'],
    ['a lease with ttl', (store) => store.lease({ ttl: 500 }), 'did you mean "ttlMs"?'],
    ['a lease of nothing', (store) => store.lease(), 'must be an object; got undefined'],
    [
      'an unknown kind',
      (store) => store.commit(put({ kind: 'set' })),
      'operation 1 of the transaction has the kind "set"',
    ],
    ['no kind', (store) => store.commit(put({ kind: undefined })), 'has the kind undefined'],
    [
      'a null operation',
      (store) => store.commit({ operations: [null] }),
      'operation 1 of the transaction is not an object',
    ],
    [
      'a hole in the operations',
      (store) => store.commit({ operations: Object.assign([], { 1: put({}).operations[0] }) }),
      'operation 1 of the transaction is not an object',
    ],
    [
      'one operation',
      (store) => store.commit({ operations: put({}).operations[0] }),
      '"operations" of the transaction is an object',
    ],
    ['no operations', (store) => store.commit({ operation: [] }), 'did you mean "operations"?'],
    [
      'undefined comparisons',
      (store) => store.commit({ ...put({}), comparisons: undefined }),
      'comparisons is undefined',
    ],
    ['undefined ranges', (store) => store.commit({ ...put({}), ranges: undefined }), 'ranges is undefined'],
    ['an operation with ttl', (store) => store.commit(put({ ttl: 500 })), 'did you mean "ttlMs"?'],
    [
      'an operation at a version',
      (store) => store.commit(put({ ifVersion: 5 })),
      'compare versions in "comparisons"',
    ],
    [
      'a transaction with ttlMs',
      (store) => store.commit({ ...put({}), ttlMs: 500 }),
      'set it on each put operation',
    ],
    [
      'an idempotency key among the options of a commit',
      (store) => store.commit(put({}), { idempotencyKey: 'once' }),
      'next to "operations"',
    ],
    ['a range that is text', () => rows('a'), 'the range must be an object; got "a"'],
    ['a range with a limit of text', () => rows({ from: key }, { limit: '5' }), 'limit is "5"'],
    ['a range with page_size', () => rows({ from: key }, { page_size: 5 }), 'did you mean "pageSize"?'],
    [
      'a watch with timeout',
      async (store) => store.watch({ from: key }, { singal: 5 }),
      'did you mean "signal"?',
    ],
  ]

  test.for(cases)('%s', async ([, call, message]) => {
    const store = untyped()
    const before = await store.put(key, value)
    await expect(call(store)).rejects.toMatchObject({
      code: 'invalid',
      outcome: 'failed',
      message: expect.stringContaining(message),
    })
    expect(await store.get(key)).toEqual({ exists: true, value, ...(before as object) })
  })
})

test('an undefined option counts as omitted, unless it makes the write conditional', async () => {
  const store = new ReferenceStore(new ReferenceModel())
  const nothing = { ttlMs: undefined, lease: undefined, idempotencyKey: undefined }
  await store.put(key, value, nothing)
  const operations = [{ kind: 'put', key: utf8('b'), value, ...nothing }] as const
  expect(await store.commit({ operations, idempotencyKey: undefined })).toMatchObject({ committed: true })
  const range = { from: key, to: undefined }
  expect(await Array.fromAsync(store.range(range, { limit: undefined, pageSize: undefined }))).toHaveLength(2)
  await store.delete(key, { idempotencyKey: undefined })
  expect(await store.get(key)).toMatchObject({ exists: false })
})

test('rows and changes may be passed back with their extra properties', async () => {
  const store = checkedStore(new ReferenceStore(new ReferenceModel()))
  const cursor = await store.cursor()
  await store.put(key, value)
  const [row] = await Array.fromAsync(store.range({ from: key }))
  const watch = store.watch({ from: key }, { from: cursor })
  const { value: change } = await watch[Symbol.asyncIterator]().next()
  await store.commit({ operations: [{ kind: 'put', ...row! }], comparisons: [row!] })
  await store.commit({ operations: [change!] })
})

test('an engine accepts the options that a block forwards with its own', async () => {
  const store = new ReferenceStore(new ReferenceModel())
  const options = { timeoutMs: 1_000, allowPartial: true }
  await store.put(key, value, options)
  expect(await store.get(key, options)).toMatchObject({ exists: true })
})
