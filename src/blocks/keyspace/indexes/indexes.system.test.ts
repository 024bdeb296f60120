import { expect, expectTypeOf, onTestFinished, test } from 'vitest'
import { z } from 'zod'
import { Dure, DureError, type Keyspace, type KeyValueStore } from '../../../entries/index.ts'
import { testDure } from '../../../entries/testing.ts'
import { text, utf8 } from '../../../foundation/bytes.ts'
import { settingsKey } from '../../../ports/cluster/keyspace-settings.ts'
import { uncheckedStore } from '../../../ports/key-value/checked-store.ts'
import { absent } from '../../../ports/key-value/version.ts'
import { nodeTime } from '../../../runtime/node/node-time.ts'

interface Item {
  readonly n: number
  readonly code?: string
}

const indexes = { n: { by: (item: Item) => item.n }, code: { by: (item: Item) => item.code, unique: true } }

async function setUp() {
  const events: string[] = []
  const record = ({ event }: { event?: unknown }) => void events.push(String(event))
  const dure = await testDure({ logger: { warn: record, error: record } })
  onTestFinished(() => dure.close())
  return {
    dure,
    events,
    plain: dure.keyspace<Item>('items', { allowDuplicates: ['code'] }),
    items: dure.keyspace<Item>('items', { indexes }),
  }
}

/** A client of the same store, with some members replaced. */
function clientWith(dure: Dure, members: Partial<KeyValueStore>, runtime?: typeof nodeTime): Dure {
  const store = uncheckedStore(dure.store)
  const get = (_: object, name: keyof KeyValueStore) => {
    const member = name in members ? members[name] : store[name]
    return typeof member === 'function' ? member.bind(store) : member
  }
  return new Dure(new Proxy<KeyValueStore>(store, { get }), runtime, { logger: { warn() {}, error() {} } })
}

async function fill(keyspace: Keyspace<Item>, count: number): Promise<void> {
  for (let from = 0; from < count; from += 100) {
    const put = (n: number) => ({ kind: 'put', key: `k${n}`, value: { n } }) as const
    await keyspace.commit({ operations: Array.from({ length: 100 }, (_, i) => put(from + i)) })
  }
}

test('index names and value types are inferred from a schema', async () => {
  const { dure } = await setUp()
  const users = dure.keyspace('users', {
    schema: z.object({ email: z.string().optional(), city: z.string(), age: z.number() }),
    indexes: {
      email: { by: (user) => user.email, unique: true },
      place: { by: (user) => [user.city, user.age] },
    },
  })
  expectTypeOf(users.index('email').get).parameter(0).toEqualTypeOf<string>()
  expectTypeOf(users).toExtend<Keyspace<{ email?: string | undefined; city: string; age: number }>>()
  await users.index('place').list({ prefix: ['Seoul'], from: ['Seoul', 30] })
  await users.query({ index: { name: 'place', prefix: ['Seoul'] }, select: ['age'] })
  await dure.transact((tx) => tx.put(users, 'a', { city: 'Seoul', age: 1 }))
  // @ts-expect-error: the first element is a string
  await expect(users.index('place').list({ prefix: [30] })).rejects.toMatchObject({ code: 'invalid' })
  // @ts-expect-error: there is no such index
  expect(() => users.index('mail')).toThrow('use one of email, place')
  // @ts-expect-error: null is not an index value
  dure.keyspace<Item>('others', { indexes: { n: { by: () => null } } })
  dure.keyspace<Item, { n: number }>('others', { indexes: { n: { by: (item) => item.n } } })
})

test('indexes agree with a scan after random writes by writers that declare all, some or none of them', async () => {
  const { dure, items, plain } = await setUp()
  const writers = [items, plain, dure.keyspace<Item>('items', { indexes: { code: indexes.code } })]
  let seed = 1
  const random = (below: number): number => (seed = (seed * 48_271) % 2_147_483_647) % below
  for (let round = 0; round < 60; round++) {
    const write = (writer: Keyspace<Item>, key: string) =>
      random(4) === 0 ? writer.delete(key) : writer.put(key, { n: random(8) })
    await Promise.all(Array.from({ length: 4 }, () => write(writers[random(3)]!, `k${random(20)}`)))
    if (random(2) === 0) continue
    const options = { from: random(4), reverse: random(2) === 0, limit: 1 + random(6) }
    const listed: string[] = []
    let after: string | undefined
    do {
      const page = await items.index('n').list({ ...options, after })
      listed.push(...page.entries.map(({ key }) => key))
      after = page.next
    } while (after !== undefined)
    const scanned = await plain.query({ where: ({ n }) => n >= options.from, sort: 'n' })
    const expected = scanned.entries.map(({ key }) => key)
    expect(listed).toEqual(options.reverse ? expected.reverse() : expected)
  }
})

test('an interrupted build is not used, and another process resumes it', async () => {
  const { dure, items, plain } = await setUp()
  await fill(plain, 700)
  let isBroken = false
  const dying = clientWith(dure, {
    async commit(transaction, options) {
      if (isBroken) throw new DureError('closed', 'the process has died')
      const [first] = transaction.operations
      isBroken = text(first!.key).includes('\0build\0')
      return dure.store.commit(transaction, options)
    },
  }).keyspace<Item>('items', { indexes: { n: indexes.n } })
  await expect(dying.index('n').ready()).rejects.toThrow('has died')
  expect(await dying.index('n').state()).toMatchObject({ state: 'building', scannedRows: 320 })
  const query = { index: { name: 'n', reverse: true }, limit: 2 } as const
  const scanned = await dying.query(query)
  expect(scanned).not.toHaveProperty('index')
  await items.index('n').ready()
  expect(await items.query(query)).toEqual({ ...scanned, index: 'n' })
  expect((await items.index('n').list({ limit: 1_000 })).entries).toHaveLength(700)
})

test('a reader without write access merges foreign writes in memory', async () => {
  const { dure, items, plain } = await setUp()
  for (const n of [1, 2, 3]) await items.put(`k${n}`, { n })
  await plain.put('k1', { n: 9 })
  await plain.put('k0', { n: 0 })
  const commit = () => Promise.reject(new DureError('forbidden', 'read-only'))
  const reader = clientWith(dure, { commit }).keyspace<Item>('items', { indexes })
  const { entries } = await reader.index('n').list({ limit: 3 })
  expect(entries.map(({ key }) => key)).toEqual(['k0', 'k2', 'k3'])
})

test('a reader scans, or names the cause, until a writer has stored the index', async () => {
  const { dure, plain } = await setUp()
  for (const n of [1, 2]) await plain.put(`k${n}`, { n: -n })
  const commit = () => Promise.reject(new DureError('forbidden', 'read-only'))
  const reader = clientWith(dure, { commit }).keyspace<Item>('items', { indexes })
  expect((await reader.query({ index: 'n' })).entries).toMatchObject([{ key: 'k2' }, { key: 'k1' }])
  await expect(reader.index('n').list()).rejects.toThrow(
    'a program with write access must use the index first',
  )
})

test('a unique index on a small keyspace is enforced by the first write, and reports existing duplicates', async () => {
  const { events, items, plain } = await setUp()
  for (const key of ['a', 'b']) await plain.put(key, { n: 1, code: 'x' })
  await expect(items.put('c', { n: 1, code: 'x' })).rejects.toMatchObject({ code: 'not-unique' })
  expect(events).toEqual(['not-unique'])
  await items.put('a', { n: 2, code: 'x' })
})

test('an open handle enforces a unique index on few rows, although its new build makes no progress', async () => {
  const { dure, plain } = await setUp()
  const items = clientWith(dure, {
    commit: (transaction, options) =>
      transaction.operations.some(({ key }) => /^\+index.*\0old$/s.test(text(key))) &&
      !transaction.operations.some(({ key }) => text(key).startsWith('items'))
        ? Promise.reject(new DureError('closed', 'the build has stopped'))
        : dure.store.commit(transaction, options),
  }).keyspace<Item>('items', { indexes })
  await items.put('a', { n: 1 })
  await dure.deleteKeyspace('items')
  await plain.put('old', { n: 1, code: 'x' })
  for (const key of ['b', 'c'])
    await expect(items.put(key, { n: 1, code: 'x' })).rejects.toMatchObject({ code: 'not-unique' })
  await items.put('b', { n: 1, code: 'y' })
  expect(await items.index('code').state()).toMatchObject({ state: 'building' })
  await items.put('old', { n: 2, code: 'x' })
})

test('a unique index on many rows accepts no new value until it is built, and then names the duplicates', async () => {
  const { dure, events, items, plain } = await setUp()
  await fill(plain, 1_100)
  await plain.put('early', { n: 1, code: 'indexed' })
  await plain.put('late', { n: 1, code: 'unindexed' })
  const stalled = clientWith(dure, {
    commit: (transaction, options) =>
      text(transaction.operations[0]!.key).includes('\0build\0')
        ? Promise.reject(new DureError('closed', 'the build has stopped'))
        : dure.store.commit(transaction, options),
  }).keyspace<Item>('items', { indexes: { code: indexes.code } })
  await expect(stalled.index('code').ready()).rejects.toThrow('has stopped')
  await expect(stalled.put('a', { n: 1, code: 'indexed' })).rejects.toThrow('"early" already has')
  await expect(stalled.put('a', { n: 1, code: 'unindexed' })).rejects.toThrow('has stopped')
  await stalled.put('late', { n: 2, code: 'unindexed' })
  await stalled.put('without-code', { n: 2 })
  await plain.put('a', { n: 1, code: 'unindexed' })

  await expect(items.index('code').ready()).rejects.toThrow('the keys "a" and "late" have the same value')
  expect(events).toEqual(['not-unique'])
  // Another client also sees the duplicates.
  expect(await stalled.index('code').state()).toMatchObject({ state: 'ready', duplicates: [['a', 'late']] })
  await plain.delete('a')
  await items.index('code').ready()
  expect((await items.index('code').state()).duplicates).toEqual([])
  await plain.put('c', { n: 1, code: 'indexed' })
  await expect(items.index('code').ready()).rejects.toMatchObject({ code: 'not-unique' })
})

test('a new unique value is refused if the build of many rows outlasts the write', async () => {
  const { dure, plain } = await setUp()
  await fill(plain, 1_100)
  const commit: KeyValueStore['commit'] = (transaction, options) =>
    text(transaction.operations[0]!.key).includes('\0build\0')
      ? new Promise(() => {})
      : dure.store.commit(transaction, options)
  // Every wait ends at once, and no deadline passes.
  const runtime = {
    ...nodeTime,
    clock: { wallMs: () => 0, monotonicMs: () => 0 },
    timer: (_delayMs: number, fire: () => void) => nodeTime.timer(0, fire),
  }
  const items = clientWith(dure, { commit }, runtime).keyspace<Item>('items', { indexes })
  await expect(items.put('a', { n: 1, code: 'x' })).rejects.toMatchObject({
    code: 'unavailable',
    retryable: true,
    outcome: 'failed',
  })
})

test.for([0, 1_100])(
  'a unique index on %i more rows stays enforced while it is being dropped',
  async (count) => {
    const { dure, items, plain } = await setUp()
    await fill(plain, count)
    await items.put('z', { n: 1, code: 'x' })
    const dropper = clientWith(dure, {
      commit: (transaction, options) =>
        transaction.operations[0]!.kind === 'delete'
          ? Promise.reject(new DureError('closed', 'the drop has stopped'))
          : dure.store.commit(transaction, options),
    })
    await expect(dropper.keyspace('items').dropIndex('code')).rejects.toThrow('has stopped')
    await expect(items.put('b', { n: 1, code: 'x' })).rejects.toMatchObject({ code: 'not-unique' })
    await items.put('b', { n: 1, code: 'y' })
    await items.index('code').ready()
  },
)

test('an update with a unique index takes one read and one commit', async () => {
  const { dure } = await setUp()
  const requests: string[] = []
  const counted = (name: 'get' | 'getMany' | 'range' | 'commit') => [
    name,
    (...args: unknown[]) => {
      requests.push(name)
      return Reflect.apply(dure.store[name]!, dure.store, args)
    },
  ]
  const members = Object.fromEntries((['get', 'getMany', 'range', 'commit'] as const).map(counted))
  const items = clientWith(dure, members).keyspace<Item>('items', { indexes })
  for (const n of [1, 2]) await items.put('a', { n, code: 'x' })
  for (const code of ['x', 'y']) {
    requests.length = 0
    await items.put('a', { n: 3, code })
    expect(requests).toEqual(['getMany', 'commit'])
  }
})

test('an empty read with a value of the wrong shape is refused', async () => {
  const { dure, events } = await setUp()
  const pairs = dure.keyspace<Item>('pairs', {
    indexes: { n: indexes.n, pair: { by: ({ n }) => ['a', n] } },
  })
  await pairs.put('a', { n: 1 })
  await pairs.index('pair').list({ prefix: ['b'] })
  await pairs.index('n').list({ equals: 2 })
  expect(events).toEqual([])
  await expect(pairs.index('pair').list({ prefix: 'a' })).rejects.toMatchObject({ code: 'invalid' })
})

test('a bound is accepted if any value has its type, and is also checked by a scan', async () => {
  const { dure, items, plain } = await setUp()
  await plain.put('a', { n: 1 })
  await expect(items.query({ index: { name: 'n', to: '5' } })).rejects.toThrow('pass a number')
  await expect(items.index('n').list({ equals: '1' })).rejects.toThrow('pass a number')
  const mixed = dure.keyspace<Item>('mixed', { indexes: { any: { by: ({ code, n }) => code ?? n } } })
  await mixed.put('a', { n: 1 })
  await mixed.put('b', { n: 1, code: 'x' })
  expect((await mixed.index('any').list({ to: 'b' })).entries).toMatchObject([{ key: 'a' }])
})

test('ready() indexes the rows that another release skipped, also behind many that stay skipped', async () => {
  const { dure, plain } = await setUp()
  await fill(plain, 100)
  await plain.put('z', { n: 100, code: 'X' })
  const release = (min: number) =>
    dure
      .keyspace('items', {
        schema: z.object({ n: z.number().min(min), code: z.string().toLowerCase() }),
        indexes,
      })
      .index('code')
  await release(101).ready()
  await release(100).ready()
  expect((await release(100).get('x')).key).toBe('z')
})

test('a write names the indexes after the keyspace was created again as another kind', async () => {
  const { dure, items } = await setUp()
  await items.put('a', { n: 1 })
  let isPrimary = false
  const stale = clientWith(dure, {
    commit: (transaction, options) =>
      isPrimary
        ? Promise.reject(new DureError('unsupported', 'it has its own primary'))
        : dure.store.commit(transaction, options),
    get: async (key, options) =>
      isPrimary && text(key) === text(settingsKey('items'))
        ? { exists: true, value: utf8('{"copy":"primary","copies":3,"acknowledge":2}'), version: absent }
        : dure.store.get(key, options),
  }).keyspace<Item>('items', { indexes })
  await stale.put('b', { n: 2 })
  isPrimary = true
  await expect(stale.put('c', { n: 3 })).rejects.toThrow('cannot write a row and its index entries')
})

test('a slow read of a built index does not blame its build', async () => {
  const { dure, items } = await setUp()
  await items.index('n').ready()
  let nowMs = 0
  const range: KeyValueStore['range'] = (...args) => {
    nowMs += 6_000
    return dure.store.range(...args)
  }
  const slow = clientWith(
    dure,
    { range },
    { ...nodeTime, clock: { ...nodeTime.clock, monotonicMs: () => nowMs } },
  )
  await expect(slow.keyspace<Item>('items', { indexes }).index('n').list()).rejects.toThrow(
    'the store was too slow',
  )
})

test('a timeout of a read or a removal names the keyspace', async () => {
  const { dure } = await setUp()
  const timeOut = () => Promise.reject(new DureError('timeout', 'the node did not respond in time'))
  const items = clientWith(dure, { get: timeOut }).keyspace<Item>('items', { indexes })
  await expect(items.index('n').state()).rejects.toThrow(/keyspace items: .* timeout of 5000 ms/)
  const value = utf8('{"copy":"primary","copies":3,"acknowledge":2}')
  const slow = clientWith(dure, {
    removeKeyspace: timeOut,
    get: async (key, options) =>
      text(key) === text(settingsKey('items'))
        ? { exists: true, value, version: absent }
        : dure.store.get(key, options),
  })
  await expect(slow.deleteKeyspace('items')).rejects.toThrow('the keyspace items may not be deleted yet')
})

test('the writes of a keyspace accept an SQL transaction', () => {
  type Options<Name extends 'put' | 'delete' | 'commit'> = Required<Parameters<Keyspace<Item>[Name]>>
  expectTypeOf<NonNullable<Options<'put'>[2]>>().toHaveProperty('tx')
  expectTypeOf<NonNullable<Options<'delete' | 'commit'>[1]>>().toHaveProperty('tx')
})

test('a foreign row that cannot be indexed is reported, and blocks nothing', async () => {
  const { events, items, plain } = await setUp()
  await items.put('a', { n: 1 })
  await plain.put('bad', { n: null as never })
  await plain.put('k'.repeat(1_015), { n: 2 })
  expect((await items.index('n').list()).entries).toMatchObject([{ key: 'a' }])
  expect((await items.index('n').state()).skipped).toEqual(['bad'])
  expect(events).toEqual(['row-not-indexed', 'row-not-indexed'])
  await items.put('bad', { n: 2 })
  expect((await items.index('n').state()).skipped).toEqual([])
})

test('the unique value of an expired row is free, also if a build wrote its entry', async () => {
  const { dure, items, plain } = await setUp()
  await plain.put('a', { n: 1, code: 'x' }, { ttlMs: 1_000 })
  await items.index('code').ready()
  await dure.advance(2_000)
  await items.put('b', { n: 2, code: 'x' })
  expect((await items.index('n').list()).entries).toMatchObject([{ key: 'b' }])
})

test('a changed definition needs a new version', async () => {
  const { dure, items } = await setUp()
  await items.put('a', { n: 1 })
  const changed = (n: { by: (item: Item) => number; unique?: boolean }) =>
    dure
      .keyspace<Item>('items', { indexes: { ...indexes, n } })
      .index('n')
      .list()
  await expect(changed({ by: ({ n }) => -n })).rejects.toThrow('declare the index with version: 2')
  await expect(changed({ ...indexes.n, unique: true })).rejects.toThrow('declare it with version: 2')
})

test('a dropped index can be created again', async () => {
  const { dure, items, plain } = await setUp()
  await items.put('a', { n: 1, code: 'x' })
  await expect(items.dropIndex('n')).rejects.toThrow('remove it from `indexes` first')
  expect([await plain.dropIndex('n'), await plain.dropIndex('n')]).toEqual([true, false])
  const again = dure.keyspace<Item>('items', { indexes })
  expect((await again.index('n').list()).entries).toMatchObject([{ key: 'a' }])
})

test('misuse of an index fails with an error that explains it', async () => {
  const { dure, items } = await setUp()
  await expect(items.put('a', { n: 1, code: 'x'.repeat(1_000) })).rejects.toThrow(
    /index code .* bytes too long/,
  )
  await expect(items.index('n').get(1)).rejects.toThrow('use list({ equals: value })')
  await expect(items.index('code').get(undefined as never)).rejects.toThrow('is undefined')
  await expect(items.index('n').list({ after: 'x' })).rejects.toThrow('pass the `next`')
  await expect(items.query({ index: 'n', sort: 'n' })).rejects.toThrow('both `index` and `sort`')
  await expect(fill(items, 100)).rejects.toThrow('write fewer rows at a time')
  const guarantees = { ...dure.store.guarantees, changeTracking: false }
  expect(() => clientWith(dure, { guarantees }).keyspace<Item>('items', { indexes })).toThrow('cannot track')
})

test.for([
  ['no index', {}],
  ['only another index', { indexes: { n: indexes.n } }],
] as const)('a busy writer that declares %s does not block writes to a unique index', async ([, options]) => {
  const { dure, items } = await setUp()
  await items.put('first', { n: 0, code: 'first' })
  const foreign = dure.keyspace<Item>('items', { ...options, allowDuplicates: ['code'] })
  let n = 0
  // The row `hot` changes before every commit, so its repair always conflicts.
  await foreign.put('hot', { n, code: 'hot' })
  const client = clientWith(dure, {
    async commit(...call) {
      await foreign.put('hot', { n: ++n, code: 'hot' })
      await foreign.put(`new${n}`, { n, code: `new${n}` })
      return dure.store.commit(...call)
    },
  })
  const contended = client.keyspace<Item>('items', { indexes })
  await contended.put('a', { n: 0, code: 'a' })
  await client.transact((tx) => tx.put(contended, 'b', { n: 0, code: 'b' }))
  for (const code of [`new${n}`, 'hot', 'a', 'b'])
    await expect(contended.put('c', { n: 0, code })).rejects.toMatchObject({ code: 'not-unique' })

  // A row that has a duplicate value stays writable, and the duplicate is reported.
  await foreign.put('twin', { n: 0, code: 'hot' })
  await contended.put('twin', { n: 1, code: 'hot' })
  await expect(items.index('code').ready()).rejects.toThrow('"hot" and "twin"')
})

test('a duplicate is reported if a writer without indexes stores it between the check and the commit', async () => {
  const { dure, items, plain } = await setUp()
  await items.put('first', { n: 0 })
  const client = clientWith(dure, {
    async commit(...call) {
      await plain.put('b', { n: 0, code: 'same' })
      return dure.store.commit(...call)
    },
  })
  const contended = client.keyspace<Item>('items', { indexes })
  await client.transact((tx) => tx.put(contended, 'a', { n: 0, code: 'same' }))
  await expect(items.index('code').ready()).rejects.toThrow('"a" and "b"')
})

test('a unique value stays taken for a release whose schema strips the field that it came from', async () => {
  const { dure } = await setUp()
  const by = (user: { email?: string | undefined; login?: string | undefined }) => user.email ?? user.login
  const indexes = { email: { by, unique: true } }
  const schema = z.object({ email: z.string().optional() })
  const older = dure.keyspace('users', { schema, indexes })
  const newer = dure.keyspace('users', { schema: schema.extend({ login: z.string().optional() }), indexes })
  await newer.put('owner', { login: 'ann' })
  await expect(older.put('newcomer', { email: 'ann' })).rejects.toMatchObject({ code: 'not-unique' })
  expect((await newer.index('email').get('ann')).key).toBe('owner')
})

test('an unreadable row cannot take back a unique value that it once shared with another row', async () => {
  const { dure, plain } = await setUp()
  const items = dure.keyspace<Item>('items', {
    schema: z.object({ n: z.number().max(1), code: z.string() }),
    indexes,
  })
  for (const key of ['a', 'b']) await plain.put(key, { n: 1, code: 'x' })
  await expect(items.index('code').ready()).rejects.toMatchObject({ code: 'not-unique' })
  await plain.put('b', { n: 2, code: 'y' })
  await expect(items.put('b', { n: 1, code: 'x' })).rejects.toMatchObject({ code: 'not-unique' })
})
