import pg from 'pg'
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest'
import { postgres } from '../../../../src/engines/postgres/postgres.ts'
import type { ClaimRequest, ClaimResult } from '../../../../src/ports/key-value/claim.ts'
import type {
  KeyRange,
  KeyValueStore,
  Operation,
  RangeOptions,
  StoredRow,
} from '../../../../src/ports/key-value/key-value-store.ts'
import type { SqlStaging } from '../../../../src/ports/key-value/sql-transaction.ts'
import { absent } from '../../../../src/ports/key-value/version.ts'
import { PostgresServer, requirePostgres } from '../../../support/servers/postgres-server.ts'
import { TcpDoor } from '../../../support/servers/tcp-door.ts'

const utf8 = (text: string) => new TextEncoder().encode(text)
const text = (bytes: Uint8Array) => new TextDecoder().decode(bytes)
const put = (key: string, value = key): Operation => ({ kind: 'put', key: utf8(key), value: utf8(value) })
const remove = (key: string): Operation => ({ kind: 'delete', key: utf8(key) })
const under = (name: string): KeyRange => ({ from: utf8(`${name}/`), to: utf8(`${name}0`) })
const numbers = (length: number) => Array.from({ length }, (_, i) => String(i).padStart(3, '0'))

async function valuesOf(rows: AsyncIterable<StoredRow>): Promise<string[]> {
  const values: string[] = []
  for await (const { value } of rows) values.push(text(value))
  return values
}

const claimOf = (queue: string, limit: number): ClaimRequest => ({
  selections: [
    { limit, sources: [{ prefix: utf8(`${queue}/job/`), from: utf8(''), into: utf8(`${queue}/run/`) }] },
  ],
  label: utf8('worker:'),
})
const claimedValues = (result: ClaimResult) =>
  result.committed ? result.selected[0]!.rows.map(({ value }) => text(value)) : expect.unreachable()

describe.runIf(requirePostgres())('claims and batched statements on PostgreSQL', { timeout: 60_000 }, () => {
  const server = new PostgresServer()
  let store: KeyValueStore
  let client: pg.Client
  beforeAll(async () => {
    await server.start()
    store = await server.open()
    client = new pg.Client(server.url)
    await client.connect()
  }, 60_000)
  afterAll(async () => {
    await client.end()
    await store.close()
    await server[Symbol.asyncDispose]()
  })

  const enqueue = (queue: string, ids: readonly string[]) =>
    store.commit({ operations: ids.map((id) => put(`${queue}/job/${id}`, id)) })
  const values = (name: string, options?: RangeOptions) => valuesOf(store.range(under(name), options))
  const sql = async (query: string) => (await client.query(query)).rows
  const openBehind = (door: TcpDoor) =>
    postgres({ url: server.url.replace(/127.*(?=\/)/, door.endpoint) }).open()
  /** Opens a store that passes each statement to `observe` first. If that throws, the statement is not sent. */
  const openObserved = async (
    cleanup: AsyncDisposableStack,
    observe: (statement: pg.QueryConfig) => void,
  ) => {
    const pool = cleanup.adopt(new pg.Pool({ connectionString: server.url }), (own) => own.end())
    pool.on('connect', (connected) => {
      const query = connected.query.bind(connected) as (statement: pg.QueryConfig) => Promise<unknown>
      connected.query = (async (statement: pg.QueryConfig) => {
        observe(statement)
        return query(statement)
      }) as typeof connected.query
    })
    return cleanup.use(await postgres({ pool }).open())
  }

  test('a check for expired rows that fails after close emits no warning', async () => {
    await using cleanup = new AsyncDisposableStack()
    const warn = cleanup.use(vi.spyOn(process, 'emitWarning'))
    let code = '55P03'
    const thrown = new Set<string>()
    const own = await openObserved(cleanup, (statement) => {
      if (!statement.text?.includes('select own_rank')) return
      thrown.add(code)
      throw Object.assign(new Error('refused'), { code })
    })
    const read = Promise.allSettled([own.get(utf8('a'))])
    await expect.poll(() => thrown.size, { timeout: 20_000 }).toBe(1)
    await own.close({ timeoutMs: 0 })
    await read
    code = 'XX000'
    await expect.poll(() => thrown.size, { timeout: 20_000 }).toBe(2)
    expect(warn).not.toHaveBeenCalled()
  })

  test('a commit and a claim of the same tick share a transaction, in that order', async () => {
    const [, claimed] = await Promise.all([enqueue('shared', ['a', 'b']), store.claim!(claimOf('shared', 1))])
    expect(claimedValues(claimed)).toEqual(['a'])
    const transactions = await sql("select distinct xmin::text from dure.change where key like 'shared/%'")
    expect(transactions).toHaveLength(1)
  })

  test('concurrent claimers get every row exactly once', async () => {
    await enqueue('many', numbers(120))
    const work = async () => {
      await using own = await server.open()
      const claimed: string[] = []
      for (;;) {
        const next = claimedValues(await own.claim!(claimOf('many', 3)))
        if (next.length === 0) return claimed
        claimed.push(...next)
      }
    }
    expect((await Promise.all([work(), work(), work(), work()])).flat().sort()).toEqual(numbers(120))
  })

  test('a claim whose response is lost returns its rows, and moves no others', async () => {
    await using door = await TcpDoor.before(new URL(server.url).host)
    await using cutOff = await openBehind(door)
    await enqueue('lost', ['first', 'second'])
    await cutOff.cursor()
    door.swallowAnswersTo((said) => said.includes('"claim"'))
    const claiming = cutOff.claim!(claimOf('lost', 1), { timeoutMs: 30_000 })
    await expect.poll(() => values('lost/run'), { timeout: 20_000 }).toEqual(['worker:first'])
    door.answerAgain()
    expect(claimedValues(await claiming)).toEqual(['first'])
    expect(await values('lost/job')).toEqual(['second'])
    expect(await sql("select from dure.last_batch where results::text like '%moved%'")).toEqual([])
  })

  describe('after a claim has emptied its source', () => {
    const claim = async (queue: string, limit = 5) => claimedValues(await store.claim!(claimOf(queue, limit)))
    const empty = async (queue: string) => {
      await enqueue(queue, ['first'])
      expect(await claim(queue)).toEqual(['first'])
    }

    test('the next claims take the rows that were written since, in key order', async () => {
      await empty('again')
      await enqueue('again', ['d', 'b', 'gone', 'back'])
      await store.commit({
        operations: [remove('again/job/gone'), remove('again/job/back'), put('again/jobs')],
      })
      const [, claimed] = await Promise.all([enqueue('again', ['c', 'a', 'back']), claim('again', 2)])
      expect(claimed).toEqual(['a', 'b'])
      expect(await claim('again')).toEqual(['back', 'c', 'd'])
    })

    test('a row that was skipped is taken by a claim without the marker', async () => {
      await enqueue('marked', ['a', 'b'])
      const skipping = { ...claimOf('marked', 5), skipMarker: utf8('a') }
      expect(claimedValues(await store.claim!(skipping))).toEqual(['b'])
      expect(await claim('marked')).toEqual(['a'])
    })

    test('a row is found behind many other changes', async () => {
      await empty('busy')
      for (let i = 0; i < 11; i++) await enqueue(`other${i}`, numbers(100))
      await enqueue('busy', ['a'])
      expect(await claim('busy')).toEqual(['a'])
    })

    test.for([
      ['compacted', 'update dure.state set compacted = commits'],
      ['restored', 'select dure.leap(0)'],
    ])('a row is found in a %s store whose feed lacks it', async ([queue, statement]) => {
      await empty(queue!)
      await enqueue(queue!, ['a'])
      await sql(`delete from dure.change where key like '${queue}/%'; ${statement}`)
      expect(await claim(queue!)).toEqual(['a'])
    })

    test('the next claim does not step over the rows that an old snapshot keeps', async () => {
      await using cleanup = new AsyncDisposableStack()
      const report = cleanup.adopt(new pg.Client(server.url), (own) => own.end())
      await report.connect()
      await report.query('begin isolation level repeatable read; select')
      let sent: unknown
      const own = await openObserved(cleanup, ({ values = [] }) => {
        sent = values.find((value) => String(value).includes('"claim"')) ?? sent
      })
      await sql(`insert into dure.entry select convert_to('aged/job/' || i, 'utf8'), '', 1 from generate_series(1, 3000) as i;
        delete from dure.entry where key like 'aged/%'`)
      for (const id of ['a', 'b']) {
        await enqueue('aged', [id])
        expect(claimedValues(await own.claim!(claimOf('aged', 5)))).toEqual([id])
      }
      const entriesRead = async () =>
        Number((await sql("select pg_stat_get_xact_tuples_returned('dure.entry_pkey'::regclass) as n"))[0].n)
      await sql('begin')
      cleanup.defer(async () => void (await sql('rollback')))
      const before = await entriesRead()
      await client.query('select dure.commit(9, null, 0, $1)', [sent])
      expect((await entriesRead()) - before).toBeLessThan(20)
    })
  })

  test('a claim that moves nothing writes nothing', async () => {
    const written = () =>
      sql('select xmin::text from dure.last_batch union all select xmin::text from dure.state order by 1')
    const before = await written()
    expect(claimedValues(await store.claim!(claimOf('empty', 5)))).toEqual([])
    expect(await written()).toEqual(before)
  })

  test('a delayed copy of a resent claim that found nothing does not move a later row', async () => {
    let delayed: pg.QueryConfig | undefined
    await using cleanup = new AsyncDisposableStack()
    const resending = await openObserved(cleanup, (statement) => {
      if (delayed !== undefined || !String(statement.values).includes('"claim"')) return
      delayed = statement
      throw Object.assign(new Error('read ECONNRESET'), { code: 'ECONNRESET' })
    })
    expect(claimedValues(await resending.claim!(claimOf('delayed', 1)))).toEqual([])
    await enqueue('delayed', ['a'])
    await client.query(delayed!)
    expect(await values('delayed/job')).toEqual(['a'])
  })

  test('a claim notifies the watchers of the ranges that it changes', async () => {
    await enqueue('notified', ['a'])
    const channels: string[] = []
    client.on('notification', ({ channel }) => channels.push(channel))
    await sql(`listen running; listen other; insert into dure.watcher values
      ('running', 1, '', 'notified/run/', 'notified/run0', 'infinity'), ('other', 1, '', 'z', null, 'infinity')`)
    await store.claim!(claimOf('notified', 1))
    await expect.poll(() => channels).toEqual(['running'])
    await sql('unlisten *; delete from dure.watcher')
  })

  test.each([1, 20])('a commit of %i times four operations reports them in order', async (count) => {
    const names = numbers(count)
      .reverse()
      .map((id) => `order${count}/${id}`)
    const seeded = await store.commit({
      operations: names.flatMap((name) => [put(`${name}b`), put(`${name}d`)]),
    })
    const version = seeded.committed ? seeded.version : expect.unreachable()
    const comparisons = names.flatMap((name) => [
      { key: utf8(`${name}d`), version },
      { key: utf8(`${name}c`), version: absent },
    ])
    const operations = names.flatMap((name) => [
      put(`${name}d`, ''),
      remove(`${name}c`),
      remove(`${name}b`),
      put(`${name}a`),
    ])
    const result = await store.commit({ comparisons, operations })
    expect(result).toMatchObject({ existed: names.flatMap(() => [true, false, true, false]) })
    const written = result.committed ? result.version : expect.unreachable()
    const feed = await sql(`select encode(key, 'escape') as key, value is null as "isDelete"
      from dure.change where commit = ${written} order by ordinal`)
    expect(feed).toEqual(
      names.flatMap((name) => ['d', 'b', 'a'].map((end) => ({ key: name + end, isDelete: end === 'b' }))),
    )
    expect(await store.commit({ comparisons, operations })).toEqual({
      committed: false,
      found: names.flatMap(() => [written, absent]),
    })
  })

  test('concurrent short ranges share a statement', async () => {
    await store.commit({
      operations: numbers(20).flatMap((id) =>
        ['a', 'b', 'c'].map((end) => put(`lane${id}/${end}`, id + end)),
      ),
    })
    let statements = 0
    await using cleanup = new AsyncDisposableStack()
    const reader = await openObserved(cleanup, (statement) => {
      if (statement.text.startsWith('select range_index')) statements++
    })
    const pages = await Promise.all(
      numbers(20).map((id, i) =>
        valuesOf(reader.range(under(`lane${id}`), { limit: 2, reverse: i % 2 === 1 })),
      ),
    )
    expect(pages).toEqual(numbers(20).map((id, i) => [id + (i % 2 === 1 ? 'c' : 'a'), `${id}b`]))
    expect(statements).toBe(1)
  })

  test('a short range and a claim see what a committed SQL transaction has staged', async () => {
    const stage = async (key: string) => {
      await client.query('begin')
      await (store as KeyValueStore & SqlStaging).stage!(
        { commits: [{ operations: [put(key, 'new')] }] },
        { tx: client },
      )
      await client.query('commit')
    }
    await stage('staged/job/a')
    expect(await Promise.all([values('staged/job', { limit: 3 }), values('unstaged', { limit: 3 })])).toEqual(
      [['new'], []],
    )
    await stage('staged/job/b')
    expect(claimedValues(await store.claim!(claimOf('staged', 5)))).toEqual(['new', 'new'])
  })

  test.each([{ limit: 2 }, {}, { pageSize: 1 }])(
    'a range with %o truncates values to valueBytesMax',
    async (options) => {
      await store.commit({ operations: [put('cut/a', 'long value'), put('cut/b', 'x')] })
      expect(await values('cut', { ...options, valueBytesMax: 4 })).toEqual(['long', 'x'])
      expect(await values('cut', { ...options, valueBytesMax: 0 })).toEqual(['', ''])
    },
  )
})
