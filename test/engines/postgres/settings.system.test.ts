import { setTimeout as pause } from 'node:timers/promises'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { migrationSql } from '../../../src/engines/postgres/migrate.ts'
import { ask } from '../../support/servers/ask.ts'
import { connect, createDatabase, openOn } from '../../support/servers/postgres-databases.ts'
import { PostgresServer, requirePostgres } from '../../support/servers/postgres-server.ts'

const POLL = { timeout: 30_000 }
const LEVELS = ['read committed', 'repeatable read', 'serializable']

test('the migration script has no question mark, which migration tools take for a placeholder', () => {
  expect(migrationSql({ schema: 'dure', role: 'app' })).not.toContain('?')
})

describe.runIf(requirePostgres())('the settings of a PostgreSQL server', { timeout: 60_000 }, () => {
  const server = new PostgresServer()
  beforeAll(() => server.start(), 60_000)
  afterAll(() => server[Symbol.asyncDispose]())

  describe.for(LEVELS)('a default of %s', (level) => {
    const create = () => createDatabase(server.url, { default_transaction_isolation: level })

    test('aborts no write of concurrent clients', async () => {
      const url = await create()
      const clients = await Promise.all([1, 2, 3, 4].map(() => openOn(url)))
      await Promise.all(clients.map((dure) => dure.cursor()))
      await Promise.all(
        clients.map(async (dure, i) => {
          for (let n = 0; n < 50; n++) await dure.keyspace('k').put(`${i}`, n)
          await dure.close()
        }),
      )
      const statistics =
        'select xact_commit > 200 as is_reported, xact_rollback::int from pg_stat_database where datname = current_database()'
      await expect.poll(() => ask(url, statistics), POLL).toEqual([{ is_reported: true, xact_rollback: 0 }])
    })

    test('lets jobs and events be confirmed on a busy store, each once', async () => {
      const url = await create()
      const [dure, tx, rival] = [await openOn(url), await connect(url), await connect(url)]
      const outcomes: unknown[] = []
      const handle = async (
        claim: Parameters<Parameters<Parameters<typeof dure.transact>[0]>[0]['confirm']>[0],
      ) => {
        for (const sql of [tx, rival]) {
          await sql.query('begin')
          await dure.transact((own) => own.confirm(claim), { tx: sql })
        }
        await dure.keyspace('busy').put('a', 1)
        for (const sql of [tx, rival])
          outcomes.push(
            await sql.query('commit').then(
              () => 'committed',
              ({ code }) => code,
            ),
          )
      }
      const once = ['committed', expect.stringMatching(/^(DU001|40001)$/)]
      await using _worker = await dure.queue('q').work(handle)
      await dure.queue('q').add(1)
      await expect.poll(() => outcomes, POLL).toEqual(once)
      await dure.topic('t').publish(1)
      await using _member = await dure.topic('t').subscribe('g', handle)
      await expect.poll(() => outcomes, POLL).toEqual([...once, ...once])
    })

    test.for([
      ['staged', 'staged'],
      ['staged', 'locked'],
      ['locked', 'staged'],
    ])('fails a second confirmation that no drain has preceded: %s, then %s', async (ways) => {
      const url = await create()
      const [dure, first, second] = [await openOn(url), await connect(url), await connect(url)]
      const key = Buffer.from('+claim')
      const { version } = await dure.store.put(key, Buffer.from('1'))
      await dure.close()
      const request = JSON.stringify({
        compare: [[key.toString('base64'), version]],
        operations: [{ kind: 'delete', key: key.toString('base64') }],
      })
      for (const tx of [first, second]) await tx.query(`begin; select dure.stage_9('[]', '${request}', 1000)`)
      const commit = (way: string) => (way === 'staged' ? 'commit' : 'set constraints all immediate; commit')
      await first.query(commit(ways[0]!))
      await expect(second.query(commit(ways[1]!))).rejects.toMatchObject({
        code: expect.stringMatching(/^(DU001|40001)$/),
      })
    })

    test('fails the COMMIT of a job that was cancelled after the snapshot', async () => {
      const url = await create()
      const [dure, tx] = [await openOn(url), await connect(url)]
      const outcome = Promise.withResolvers<unknown>()
      const queue = dure.queue('q')
      await using _worker = await queue.work(async (job) => {
        await tx.query('begin')
        await dure.transact((own) => own.confirm(job), { tx })
        await queue.get(job.id).cancel()
        outcome.resolve(await tx.query('commit').catch(({ code }) => code))
      })
      await queue.add(1)
      expect(await outcome.promise).toMatch(/^(DU001|40001)$/)
    })
  })

  test('a wait for the write lock outlasts statement_timeout', async () => {
    const url = await createDatabase(server.url, { statement_timeout: '400ms' })
    const [dure, other, holder, tx] = [
      await openOn(url),
      await openOn(url),
      await connect(url),
      await connect(url),
    ]
    const notes = dure.keyspace('notes')
    await other.cursor()
    await holder.query('begin')
    await dure.transact((own) => own.put(notes, 'a', 1), { tx: holder })
    await tx.query('begin')
    const patient = { timeoutMs: 30_000 }
    await Promise.all([
      notes.put('b', 1, patient),
      other.keyspace('notes').put('c', 1, patient),
      dure.transact((own) => own.put(notes, 'd', 1), { tx, ...patient }).then(() => tx.query('commit')),
      pause(1_500).then(() => holder.query('commit')),
    ])
    for (const key of ['a', 'b', 'c', 'd']) expect((await notes.get(key)).value).toBe(1)
  })

  test('a transaction of another database is refused, also of a clone', async () => {
    const url = await createDatabase(server.url)
    await ask(url, migrationSql({ schema: 'dure', role: undefined }))
    const clone = await createDatabase(server.url, { template: new URL(url).pathname.slice(1) })
    const [dure, tx] = [await openOn(url), await connect(clone)]
    const notes = dure.keyspace('notes')
    for (const call of [
      () => dure.queue('mails').add(1, { tx }),
      () => dure.transact((own) => own.put(notes, 'a', 1), { tx }),
      () => dure.transact((own) => own.get(notes, 'a'), { tx }),
      () => dure.transact((own) => own.list(notes), { tx }),
    ]) {
      await tx.query('begin')
      await expect(call()).rejects.toMatchObject({
        code: 'invalid',
        message: expect.stringContaining('does not hold this store'),
      })
      await tx.query('rollback')
    }
  })
})
