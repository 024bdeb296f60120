import { expect, test } from 'vitest'
import { testDure } from '../../entries/testing.ts'
import { text } from '../../foundation/bytes.ts'

const logger = { warn() {}, error() {} }
const HOUR_MS = 60 * 60_000
const DAY_MS = 24 * HOUR_MS

type TestDure = Awaited<ReturnType<typeof testDure>>

const usersOf = (dure: Pick<TestDure, 'eventStore'>) =>
  dure.eventStore('users', { initial: 0, evolve: (count, _: string) => count + 1 })

const readAll = async (dure: TestDure): Promise<string[]> =>
  Array.fromAsync(usersOf(dure).read({ follow: false }), ({ data }) => data)

/** The number of rows whose key or value mentions `word`. */
async function rowsWith({ store }: TestDure, word: string): Promise<number> {
  const rows = await Array.fromAsync(store.range({ from: Uint8Array.of(0) }))
  return rows.filter(({ key, value }) => text(key).includes(word) || text(value).includes(word)).length
}

test('the events and the name of a removed stream stay for a day, and are in no row after two', async () => {
  await using dure = await testDure({ logger })
  const users = usersOf(dure)
  await dure.advance(10 * DAY_MS)
  // Concurrent decisions share a row of the topic.
  await Promise.all(['alice', 'bob', 'carol'].map((name) => users.decide(name, () => [`${name} joined`])))
  await users.decide('alice', () => ['alice moved', 'alice left'])
  await users.remove('alice')
  await dure.advance(DAY_MS)
  expect(await readAll(dure)).toHaveLength(5)
  await dure.advance(DAY_MS + HOUR_MS)
  expect([await readAll(dure), await rowsWith(dure, 'alice')]).toEqual([['bob joined', 'carol joined'], 0])
})

test('a new stream with the same name keeps its events, and saved cursors stay valid', async () => {
  await using dure = await testDure({ logger })
  const users = usersOf(dure)
  await users.decide('a', () => ['first life'])
  const [event] = await Array.fromAsync(users.read({ follow: false }))
  await users.remove('a')
  await users.decide('a', () => ['second life'])
  await users.remove('a')
  await users.decide('a', () => ['third life'])
  await dure.advance(3 * DAY_MS)
  expect(await readAll(dure)).toEqual(['third life'])
  const rest = await Array.fromAsync(users.read({ from: event!.cursor, follow: false }), ({ data }) => data)
  expect(rest).toEqual(['third life'])
})

test.for(['group', 'projection'])('a %s that is stopped for a month still gets the events', async (kind) => {
  await using dure = await testDure({ logger })
  const users = usersOf(dure)
  const seen: string[] = []
  const handle = ({ data }: { data: string }) => void seen.push(data)
  const start = () =>
    kind === 'group'
      ? users.subscribe('mail', handle)
      : dure.projection('names', { from: users, version: 1, handle }).run()
  const first = await start()
  await users.decide('alice', () => ['alice joined'])
  await dure.advance(10_000)
  await first.close()
  await users.decide('alice', () => ['alice left'])
  await users.remove('alice')
  await dure.advance(30 * DAY_MS)
  await start()
  await dure.advance(2 * HOUR_MS)
  expect([seen, await readAll(dure)]).toEqual([['alice joined', 'alice left'], []])
})

test('a group that holds the erasure back is named in the log', async () => {
  const messages: string[] = []
  await using dure = await testDure({
    logger: { ...logger, warn: (_, message) => void messages.push(message) },
  })
  const users = usersOf(dure)
  await (await users.subscribe('mail', () => {})).close()
  await users.decide('alice', () => ['alice joined'])
  await users.remove('alice')
  await dure.advance(2 * DAY_MS + HOUR_MS)
  expect(messages[0]).toContain('dure topic forget users mail')
  await dure.topic('users').forget('mail')
  await dure.advance(2 * HOUR_MS)
  expect(await readAll(dure)).toEqual([])
})

test('new readers pass erased events at the start and the end of the topic, and report the true lag', async () => {
  await using dure = await testDure({ logger })
  const users = usersOf(dure)
  for (const name of ['alice', 'bob', 'alice']) await users.decide(name, () => [name])
  await users.remove('alice')
  await dure.advance(3 * DAY_MS)
  const seen: string[] = []
  const gate = Promise.withResolvers<void>()
  await users.subscribe('mail', ({ data }) => gate.promise.then(() => seen.push(`group: ${data}`)), {
    from: 'start',
  })
  const lag = async () => (await dure.topic('users').groups())[0]!.events
  expect(await lag()).toBeGreaterThan(0)
  gate.resolve()
  const handle = ({ data }: { data: string }) => void seen.push(`projection: ${data}`)
  const names = dure.projection('names', { from: users, version: 1, handle })
  await names.run()
  await names.upTo('end')
  await dure.advance(10_000)
  expect([seen.toSorted(), await lag()]).toEqual([['group: bob', 'projection: bob'], 0])
  expect(await users.trim({ olderThanMs: 0 })).toBe(3)
})

test('many streams, and one that exceeds a commit, are erased together', async () => {
  await using dure = await testDure({ logger })
  const users = usersOf(dure)
  for (let i = 0; i < 250; i++) {
    await users.decide('gone-long', () => ['gone'])
    await users.decide(i % 2 === 0 ? `gone-${i}` : 'stays', () => [i % 2 === 0 ? 'gone' : 'stays'])
    if (i % 2 === 0) await users.remove(`gone-${i}`)
  }
  await users.remove('gone-long')
  await dure.advance(3 * DAY_MS)
  expect([await readAll(dure), await rowsWith(dure, 'gone')]).toEqual([Array(125).fill('stays'), 0])
})

test('a reader that starts during the search for the events keeps them from being erased', async () => {
  await using dure = await testDure({ logger })
  const users = usersOf(dure)
  await users.decide('alice', () => ['alice joined'])
  await users.remove('alice')
  const commit = dure.store.commit.bind(dure.store)
  dure.store.commit = async (change, options) => {
    if (change.operations.some(({ key }) => text(key).endsWith('erasing'))) {
      dure.store.commit = commit
      await using group = await users.subscribe('mail', () => Promise.reject(new Error('later')), {
        from: 'start',
      })
      await group.close()
    }
    return commit(change, options)
  }
  await dure.advance(3 * DAY_MS)
  expect([await dure.topic('users').groups(), await readAll(dure)]).toMatchObject([
    [{ events: 1 }],
    ['alice joined'],
  ])
})

test('removing a stream again erases the events that a removal without a record has left', async () => {
  await using dure = await testDure({ logger })
  const users = usersOf(dure)
  await users.decide('alice', () => ['alice joined'])
  await users.remove('alice')
  for await (const { key } of dure.store.range({ from: Uint8Array.of(0) }))
    if (text(key).includes('removed')) await dure.store.delete(key)
  await dure.advance(3 * DAY_MS)
  expect([await readAll(dure), await users.remove('alice')]).toEqual([['alice joined'], false])
  await dure.advance(3 * DAY_MS)
  expect(await readAll(dure)).toEqual([])
})
