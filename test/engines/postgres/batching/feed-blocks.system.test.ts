import * as fc from 'fast-check'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { postgres } from '../../../../src/engines/postgres/postgres.ts'
import { REMOVED_ROWS_MAX } from '../../../../src/engines/postgres/schema/housekeeping.ts'
import { text, utf8 } from '../../../../src/foundation/bytes.ts'
import type { ClaimRequest, ClaimResult } from '../../../../src/ports/key-value/claim.ts'
import type { Cursor } from '../../../../src/ports/key-value/cursor.ts'
import type { KeyRange, KeyValueStore, Operation } from '../../../../src/ports/key-value/key-value-store.ts'
import { prefixRange } from '../../../../src/ports/key-value/prefix-range.ts'
import type { Change } from '../../../../src/ports/key-value/watch.ts'
import { ask } from '../../../support/servers/ask.ts'
import { connect, createDatabase } from '../../../support/servers/postgres-databases.ts'
import { PostgresServer, requirePostgres } from '../../../support/servers/postgres-server.ts'
import { TcpDoor } from '../../../support/servers/tcp-door.ts'
import { eventually } from '../../../support/waiting.ts'

const QUEUE = '+test\0mails\0'
const PATIENT = { timeoutMs: 30_000 }

const numbers = (length: number) => Array.from({ length }, (_, i) => String(i).padStart(4, '0'))
const put = (key: string, value: string): Operation => ({ kind: 'put', key: utf8(key), value: utf8(value) })
const jobs = (ids: readonly string[]) => ({ operations: ids.map((id) => put(`${QUEUE}job\0${id}`, id)) })
const under = (prefix: string): KeyRange => prefixRange(utf8(prefix))

const claimOf = (limit: number): ClaimRequest => ({
  selections: [
    { limit, sources: [{ prefix: utf8(`${QUEUE}job\0`), from: utf8(''), into: utf8(`${QUEUE}run\0`) }] },
  ],
  label: utf8('worker:'),
})
const claimedValues = (result: ClaimResult) =>
  result.committed ? result.selected[0]!.rows.map(({ value }) => text(value)) : expect.unreachable()

type Plain = readonly [key: string, value: string | undefined]
const plain = (change: Change): Plain => [
  text(change.key),
  change.kind === 'put' ? text(change.value) : undefined,
]

async function watched(
  store: KeyValueStore,
  range: KeyRange,
  from: Cursor,
  count: number,
): Promise<Change[]> {
  const changes: Change[] = []
  for await (const change of store.watch(range, { from })) if (changes.push(change) === count) break
  return changes
}

describe.runIf(requirePostgres())('blocks of the change feed', { timeout: 120_000 }, () => {
  const server = new PostgresServer('fsync = off\n')
  beforeAll(() => server.start(), 60_000)
  afterAll(() => server[Symbol.asyncDispose]())

  async function openAt(url: string): Promise<KeyValueStore> {
    const store = await postgres({ url }).open()
    onTestFinished(() => store.close())
    return store
  }

  async function start() {
    const url = await createDatabase(server.url)
    const store = await openAt(url)
    const feedRows = async () =>
      (await ask(url, 'select count(*)::int from dure.change group by commit order by commit')).map(
        ({ count }) => count,
      )
    return { url, store, feedRows, from: await store.cursor(PATIENT) }
  }

  test('a large commit, a large claim and the expiry of many rows take one row each', async () => {
    const { store, feedRows, from } = await start()
    const ids = numbers(40)
    await store.commit(jobs(ids))
    await store.claim!(claimOf(40))
    await store.commit({ operations: ids.map((id) => ({ ...put(`${QUEUE}end\0${id}`, ''), ttlMs: 100 })) })
    expect((await watched(store, under(QUEUE), from, 200)).map(plain)).toEqual([
      ...ids.map((id) => [`${QUEUE}job\0${id}`, id]),
      ...ids.flatMap((id) => [
        [`${QUEUE}job\0${id}`, undefined],
        [`${QUEUE}run\0${id}`, `worker:${id}`],
      ]),
      ...ids.map((id) => [`${QUEUE}end\0${id}`, '']),
      ...ids.map((id) => [`${QUEUE}end\0${id}`, undefined]),
    ])
    expect(await feedRows()).toEqual([1, 1, 1, 1])
  })

  test('a large claim replaces the rows at its destination, which lose their time to live', async () => {
    const { url, store } = await start()
    await store.put(utf8(`${QUEUE}run\x000007`), utf8('earlier'), { ttlMs: 600_000 })
    await store.commit(jobs(numbers(20)))
    expect(claimedValues(await store.claim!(claimOf(20)))).toEqual(numbers(20))
    expect(
      await ask(url, `select encode(value, 'escape') as value, due from dure.entry order by key`),
    ).toEqual(numbers(20).map((id) => ({ value: `worker:${id}`, due: null })))
  })

  test('a commit of large values, or of several prefixes, keeps a row for each change', async () => {
    const { store, feedRows } = await start()
    await store.commit({ operations: numbers(20).map((id) => put(QUEUE + id, 'x'.repeat(10_000))) })
    await store.commit({ operations: [...jobs(numbers(20)).operations, put('+test\0other\0a', '')] })
    expect(await feedRows()).toEqual([20, 21])
  })

  test('a watch of any range continues from any cursor, also within a block', async () => {
    const { store, from } = await start()
    const prefixes = [QUEUE, '+test\0mail\0', '+test\0', 'users\0a\0']
    const operation = fc.tuple(fc.nat(199), fc.option(fc.string(), { nil: undefined }))
    const commit = fc.tuple(
      fc.constantFrom(...prefixes),
      fc.uniqueArray(operation, { selector: ([id]) => id, minLength: 1, maxLength: 128, size: 'max' }),
    )
    const [present, expected] = [new Set<string>(), [] as Plain[]]
    for (const [prefix, operations] of await fc.sample(commit, { seed: 1, numRuns: 80 })) {
      const changes = operations.map(([id, value]): Plain => [prefix + id, value])
      await store.commit({
        operations: changes.map(([key, value]) =>
          value === undefined ? { kind: 'delete', key: utf8(key) } : put(key, value),
        ),
      })
      for (const [key, value] of changes) {
        if (present.delete(key) || value !== undefined) expected.push([key, value])
        if (value !== undefined) present.add(key)
      }
    }
    const check = async (prefix: string): Promise<void> => {
      const wanted = expected.filter(([key]) => key.startsWith(prefix))
      const all = await watched(store, under(prefix), from, wanted.length)
      expect(all.map(plain)).toEqual(wanted)
      for (const at of await fc.sample(fc.nat(all.length - 2), { seed: 2, numRuns: 4 }))
        expect(await watched(store, under(prefix), all[at]!.cursor, all.length - at - 1)).toEqual(
          all.slice(at + 1),
        )
    }
    const watchedPrefixes = ['', ...prefixes, `${QUEUE}1`, `${QUEUE}17`, 'users\0a\x0042']
    for (const prefix of watchedPrefixes) await check(prefix)
    // Concurrent watches share their reads.
    await Promise.all(watchedPrefixes.map(check))
  })

  test('a watch passes more blocks without its key than a page has changes', async () => {
    const { store, from } = await start()
    await Promise.all(numbers(510).map(() => store.commit(jobs(numbers(16)), PATIENT)))
    await store.commit(jobs(numbers(17)))
    expect((await watched(store, under(`${QUEUE}job\x000016`), from, 1)).map(plain)).toEqual([
      [`${QUEUE}job\x000016`, '0016'],
    ])
  })

  test('a block notifies only the ranges that have one of its keys', async () => {
    const { url, store } = await start()
    const listener = await connect(url)
    const payloads: string[] = []
    listener.on('notification', ({ payload }) => void payloads.push(payload!))
    await listener.query('listen ranges')
    const ranges = [
      ['', ''],
      ['+test\0', '+test\0'],
      [QUEUE, `${QUEUE}job\x000007`],
      [QUEUE, `${QUEUE}job\x000020`],
      [QUEUE, `${QUEUE}run\0`],
      ['+test\0other\0', '+test\0other\0'],
    ] as const
    const notified: boolean[] = []
    for (const [prefix, from] of ranges) {
      await listener.query('delete from dure.watcher')
      await listener.query(
        `insert into dure.watcher values ('ranges', 1, $1, $2, $2 || decode('ff', 'hex'), 'infinity')`,
        [Buffer.from(prefix), Buffer.from(from)],
      )
      await store.commit(jobs(numbers(20)))
      await listener.query(`notify ranges, 'end'`)
      await eventually(() => payloads.at(-1)).toBe('end')
      notified.push(payloads.splice(0).includes('1'))
    }
    expect(notified).toEqual([true, true, true, false, false, false])
  })

  test('a hint finds its row in a block', async () => {
    const { url, store } = await start()
    await store.commit(jobs(numbers(20)))
    const key = Buffer.from(`${QUEUE}job\x000007`)
    const { rows } = await (await connect(url)).query(
      'select found_key from dure.state, dure.find_hinted(array[commits], array[$1::bytea])',
      [key],
    )
    expect(rows).toEqual([{ found_key: key }])
  })

  test('a claim of an emptied source finds the rows of a block', async () => {
    const { store } = await start()
    await store.commit(jobs(['first']))
    await store.claim!(claimOf(5))
    await store.commit(jobs(numbers(20).toReversed()))
    expect(claimedValues(await store.claim!(claimOf(50)))).toEqual(numbers(20))
  })

  test('a large claim whose response is lost returns its rows from its block', async () => {
    const { url, store, feedRows } = await start()
    await using door = await TcpDoor.before(new URL(url).host)
    await using cutOff = await postgres({ url: url.replace(new URL(url).host, door.endpoint) }).open()
    await store.commit(jobs(numbers(100)))
    await cutOff.cursor()
    door.swallowAnswersTo((said) => said.includes('"claim"'))
    const claiming = cutOff.claim!(claimOf(40), PATIENT)
    await eventually(feedRows).toEqual([1, 1])
    door.answerAgain()
    expect(claimedValues(await claiming)).toEqual(numbers(40))
    expect(claimedValues(await store.claim!(claimOf(100)))).toEqual(numbers(100).slice(40))
  })

  test('the clean-up removes blocks in steps that are bounded by their size', async () => {
    const { url, store, feedRows } = await start()
    const operations = numbers(128).map((id) => put(QUEUE + id, 'x'.repeat(1_900)))
    // PostgreSQL stores each of these blocks in more than 100 rows.
    const blockCount = (1.5 * REMOVED_ROWS_MAX) / 100
    for (let i = 0; i < blockCount; i++) await store.commit({ operations }, PATIENT)
    const tx = await connect(url)
    await tx.query(`begin; select dure.commit(null, 0, '[]'); delete from dure.moment; delete from dure.swept;
      insert into dure.moment select commits, now() - interval '11 minutes' from dure.state`)
    const remaining = async (): Promise<number> => {
      await tx.query(`select dure.commit(null, 0, '[]')`)
      return (await tx.query('select from dure.change')).rowCount!
    }
    expect(await remaining()).toSatisfy((count: number) => count > 0 && count < blockCount)
    expect(await remaining()).toBe(0)
    await tx.query('commit')
    expect(await feedRows()).toEqual([])
  })
})
