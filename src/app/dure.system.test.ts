import { expect, test } from 'vitest'
import { temporaryDirectory } from '../../test/support/temporary-directory.ts'
import { type Cursor, type KeyspaceChange, open } from '../entries/index.ts'
import { utf8 } from '../foundation/bytes.ts'
import type { Engine } from '../ports/key-value/engine.ts'
import { ManualClock } from '../ports/key-value/reference/manual-clock.ts'
import { ReferenceModel } from '../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../ports/key-value/reference/reference-store.ts'

const reference = (model = new ReferenceModel()): Engine => ({
  name: 'reference',
  open: async () => new ReferenceStore(model),
})

async function take<Item>(items: AsyncIterable<Item>, count: number): Promise<Item[]> {
  const taken: Item[] = []
  for await (const item of items) if (taken.push(item) === count) break
  return taken
}

test('an engine is opened by its factory, and another client of it sees the same data', async () => {
  const model = new ReferenceModel()
  await using dure = await open({ engine: reference(model) })
  await using other = await open({ engine: reference(model) })
  await dure.keyspace<string>('config').put('a', 'x')
  expect((await other.keyspace<string>('config').get('a')).value).toBe('x')
  expect(dure.store.guarantees.engine).toBe('reference')
})

test('counts() reports the reruns of transactions and the time spent waiting for locks', async () => {
  const model = new ReferenceModel()
  const [one, two] = [await open({ engine: reference(model) }), await open({ engine: reference(model) })]
  const notes = one.keyspace<number>('notes')
  let runs = 0
  await one.transact(async (tx) => {
    const { value = 0 } = await tx.get(notes, 'a')
    if (++runs === 1) await two.keyspace<number>('notes').put('a', 5)
    tx.put(notes, 'a', value + 1)
  })
  expect(one.counts()).toMatchObject({ transactions: 1, transactionRuns: 2, locks: 0, lockWaitMs: 0 })
  await Promise.all([one.lock('door', () => one.cursor()), one.lock('door', () => 1)])
  expect(one.counts()).toMatchObject({
    transactions: 1,
    transactionRuns: 2,
    locks: 2,
    lockWaitMs: expect.any(Number),
  })
  expect(one.counts().lockWaitMs).toBeGreaterThan(0)
})

test('open accepts exactly one way to specify the store', async () => {
  const both = { engine: reference(), directory: './data' }
  await expect(open(both)).rejects.toMatchObject({ code: 'invalid' })
  await expect(open({} as { directory: string })).rejects.toMatchObject({ code: 'invalid' })
})

test.for<[string, unknown, string]>([
  [
    'an address in place of a list',
    { connect: '127.0.0.1:7001' },
    'connect is "127.0.0.1:7001": pass a list',
  ],
  ['an address without a port', { connect: ['localhost'] }, 'give a host and a port'],
  ['an HTTP address', { connect: ['http://127.0.0.1:8080'] }, 'which is a URL'],
  ['a misspelled option', { directroy: './data' }, 'did you mean "directory"?'],
  ['an unknown option', { members: '127.0.0.1:7001' }, 'unknown property "members"'],
  ['a directory that was never set', { directory: undefined }, 'found: directory: undefined'],
  ['an empty directory', { directory: '' }, 'directory is ""'],
  ['a factory that was not called', { engine: () => reference() }, 'engine is a function'],
  ['a path', './data', 'the options of open must be an object; got "./data"'],
  ['nothing', undefined, 'the options of open must be an object; got undefined'],
])('open refuses %s', async ([, options, message]) => {
  await expect(open(options as { directory: string })).rejects.toMatchObject({
    code: 'invalid',
    message: expect.stringContaining(message),
  })
})

test('an embedded store refuses a malformed write instead of treating it as a different one', async () => {
  const directory = temporaryDirectory('doors')
  await using dure = await open({ directory })
  const sessions = dure.keyspace<string>('sessions')
  const { version } = await sessions.put('a', 'x')
  const wrong = [
    () => sessions.put('a', 'y', { ifVersion: undefined as never }),
    () => sessions.put('a', 'y', { ttl: 500 } as object),
    () => sessions.delete('a', { version } as object),
    () => dure.store.commit({ operations: [{ kind: 'set', key: utf8('sessions\0a') } as never] }),
  ]
  for (const call of wrong) await expect(call()).rejects.toMatchObject({ code: 'invalid', outcome: 'failed' })
  expect(await sessions.get('a')).toEqual({ exists: true, value: 'x', version })
})

test('a keyspace watch delivers the typed changes under its prefix, starting from a cursor', async () => {
  await using dure = await open({ engine: reference() })
  const config = dure.keyspace<{ on: boolean }>('config')
  const other = dure.keyspace<string>('configuration')
  await config.put('flags/before', { on: true })
  const cursor: Cursor = await dure.cursor()
  await config.put('flags/a', { on: true })
  await other.put('flags/a', 'of another keyspace')
  await config.put('limits/a', { on: false })
  await config.delete('flags/a')
  const { signal } = new AbortController()
  const changes = await take(config.watch({ prefix: 'flags/', from: cursor, signal }), 2)
  expect(changes).toMatchObject([
    { kind: 'put', key: 'flags/a', value: { on: true } },
    { kind: 'delete', key: 'flags/a' },
  ])
  const rest: KeyspaceChange<{ on: boolean }>[] = await take(config.watch({ from: changes[0]!.cursor }), 2)
  expect(rest.map(({ kind, key }) => [kind, key])).toEqual([
    ['put', 'limits/a'],
    ['delete', 'flags/a'],
  ])
  const ranged = config.watch({ range: { from: 'g', to: 'm' }, from: cursor })
  expect(await take(ranged, 1)).toMatchObject([{ key: 'limits/a', value: { on: false } }])
  expect(() => config.watch({ prefix: 'a', range: { from: 'a' } })).toThrow('choose one')
})

test('a keyspace watch reports a value that its codec cannot decode, and ends when it is closed', async () => {
  await using dure = await open({ engine: reference() })
  const config = dure.keyspace('config')
  const cursor = await dure.cursor()
  await dure.store.put(utf8('config\0a'), utf8('{half'))
  await config.put('b', 1)
  const broken = config.watch({ from: cursor })
  await expect(take(broken, 1)).rejects.toMatchObject({ code: 'corrupt' })
  expect(await take(config.watch({ from: broken.cursor! }), 1)).toMatchObject([{ key: 'b', value: 1 }])
  let seen: KeyspaceChange<unknown>[] = []
  {
    await using watch = config.watch()
    await watch.ready
    seen = await Promise.all([take(watch, 1), watch.close()]).then(([changes]) => changes)
  }
  expect(seen).toEqual([])
})

test('entries of a put or a commit are removed when their lease ends or their TTL expires', async () => {
  const clock = new ManualClock()
  await using dure = await open({ engine: reference(new ReferenceModel(clock)) })
  const sessions = dure.keyspace<string>('sessions')
  const keys = async () => {
    const found: string[] = []
    for await (const { key } of sessions.list()) found.push(key)
    return found
  }
  const lease = await dure.lease({ ttlMs: 10_000 })
  await sessions.put('held', 'x', { lease })
  await sessions.put('cached', 'x', { ttlMs: 60_000 })
  await sessions.commit({
    operations: [
      { kind: 'put', key: 'held too', value: 'x', lease },
      { kind: 'put', key: 'brief', value: 'x', ttlMs: 1_000 },
      { kind: 'put', key: 'for good', value: 'x' },
    ],
  })
  await clock.advance(2_000)
  expect(await keys()).toEqual(['cached', 'for good', 'held', 'held too'])
  await lease.release()
  expect(await keys()).toEqual(['cached', 'for good'])
  await clock.advance(60_000)
  expect(await keys()).toEqual(['for good'])
})

test.for([
  [{ timeout: 5_000 }, 'did you mean "timeoutMs"?'],
  [{ timeoutMs: '5s' }, 'timeoutMs is "5s"'],
])('close(%j) is refused, and the client stays open', async ([options, message]) => {
  await using dure = await open({ engine: reference() })
  await expect(dure.close(options as object)).rejects.toThrow(message as string)
  await dure.keyspace<number>('config').put('a', 1)
})
