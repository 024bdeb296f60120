import { expect, test } from 'vitest'
import { Dure } from '../../../app/dure.ts'
import { text } from '../../../foundation/bytes.ts'
import { DureError } from '../../../foundation/errors.ts'
import { ReferenceModel } from '../../../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../../ports/key-value/reference/reference-store.ts'
import { nodeTime } from '../../../runtime/node/node-time.ts'
import { DEFINITIONS_TTL_MS } from './definitions-cache.ts'

const email = { by: (value: string) => value, unique: true }
const length = { by: (value: string) => value.length }
const REFUSED = { code: 'unsupported', message: expect.stringContaining("allowDuplicates: ['email']") }

/** Two clients of one store. `hooks.beforeRead` runs when `dure` reads index definitions. */
function setUp() {
  const model = new ReferenceModel()
  const store = new ReferenceStore(model)
  const hooks = { reads: 0, nowMs: 0, beforeRead: async (): Promise<void> => {} }
  const get = store.get.bind(store)
  store.get = async (key, options) => {
    if (text(key).endsWith('\0defs')) {
      hooks.reads++
      await hooks.beforeRead()
    }
    return get(key, options)
  }
  const runtime = { ...nodeTime, clock: { ...nodeTime.clock, monotonicMs: () => hooks.nowMs } }
  const options = { logger: { warn() {}, error() {} } }
  const other = new Dure(new ReferenceStore(model), undefined, options)
  return {
    hooks,
    dure: new Dure(store, runtime, options),
    declaring: other.keyspace<string>('users', { indexes: { email } }),
  }
}

test.for([
  ['no index', {}],
  ['only another index', { indexes: { length } }],
  ['duplicates of another index', { allowDuplicates: ['phone'] }],
] as const)(
  'a handle that declares %s only deletes, until the unique index is dropped',
  async ([, options]) => {
    const { dure, declaring } = setUp()
    await declaring.put('ann', 'a@x')
    await declaring.put('bob', 'b@x')
    const users = dure.keyspace<string>('users', options)
    for (const write of [
      () => users.put('copy', 'a@x'),
      () => users.commit({ operations: [{ kind: 'put', key: 'copy', value: 'a@x' }] }),
      () => dure.transact((tx) => tx.put(users, 'copy', 'a@x')),
    ])
      await expect(write()).rejects.toMatchObject(REFUSED)
    expect((await users.get('copy')).exists).toBe(false)
    await users.delete('bob')
    await dure.transact((tx) => tx.delete(users, 'ann'))
    await users.dropIndex('email')
    await users.put('copy', 'a@x')
  },
)

test.for([{}, { indexes: { length } }])(
  'allowDuplicates lets a deploy write, and a duplicate is reported',
  async (options) => {
    const { dure, declaring } = setUp()
    await declaring.put('ann', 'a@x')
    const users = dure.keyspace<string>('users', { ...options, allowDuplicates: ['email'] })
    await users.put('bob', 'b@x')
    await dure.transact((tx) => tx.put(users, 'copy', 'a@x'))
    await expect(declaring.index('email').ready()).rejects.toThrow('"ann" and "copy"')
  },
)

test('allowDuplicates takes the names of undeclared indexes', () => {
  const { dure } = setUp()
  expect(() => dure.keyspace('users', { allowDuplicates: true as never })).toThrow("such as ['email']")
  expect(() => dure.keyspace<string>('users', { indexes: { email }, allowDuplicates: ['email'] })).toThrow(
    'in both',
  )
})

test('handles share one read of the definitions, and notice a new index when it has expired', async () => {
  const { dure, declaring, hooks } = setUp()
  const put = (key: string) => dure.keyspace('users').put(key, key)
  for (const key of ['a', 'b', 'c']) await put(key)
  await dure.transact((tx) => tx.put(dure.keyspace('users'), 'd', 'd'))
  expect(hooks.reads).toBe(1)
  await declaring.index('email').ready()
  hooks.nowMs += DEFINITIONS_TTL_MS
  await expect(put('e')).rejects.toMatchObject(REFUSED)
})

test('a steady writer does not wait for the definitions', async () => {
  const { dure, hooks } = setUp()
  const users = dure.keyspace('users')
  await users.put('a', 1)
  hooks.beforeRead = () => new Promise(() => {})
  hooks.nowMs += DEFINITIONS_TTL_MS - 1
  for (const key of ['b', 'c']) await users.put(key, 1)
  expect(hooks.reads).toBe(2)
})

test('an index that the same client stores is noticed at once', async () => {
  const { dure } = setUp()
  await dure.keyspace('users').put('ann', 'a@x')
  await dure.keyspace<string>('users', { indexes: { email } }).index('email').ready()
  await expect(dure.keyspace('users').put('copy', 'a@x')).rejects.toMatchObject(REFUSED)
})

test('no write overtakes one that waits for the definitions', async () => {
  const { dure, hooks } = setUp()
  const users = dure.keyspace<string>('users')
  const slowRead = Promise.withResolvers<void>()
  hooks.beforeRead = async () => (hooks.reads === 1 ? slowRead.promise : undefined)
  const writes = [users.put('a', 'first'), users.delete('a')]
  await new Promise(setImmediate)
  const last = users.put('a', 'last')
  await new Promise(setImmediate)
  slowRead.resolve()
  expect((await Promise.all(writes))[1]).toEqual({ existed: true })
  await last
  expect((await users.get('a')).value).toBe('last')
})

test('a put fails if the definitions cannot be read, and blocks no later write', async () => {
  const { dure, hooks } = setUp()
  const users = dure.keyspace<string>('users')
  hooks.beforeRead = async () => {
    if (hooks.reads === 1) throw new DureError('unavailable', 'no node answers')
  }
  const results = await Promise.allSettled([users.put('a', 'a'), users.put('b', 'b')])
  expect(results.map(({ status }) => status)).toEqual(['rejected', 'fulfilled'])
  expect((await users.get('a')).exists).toBe(false)
})
