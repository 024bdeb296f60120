import pg from 'pg'
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { recordingLogger } from '../../../../src/blocks/core/testing/recording-logger.ts'
import { listProjections } from '../../../../src/blocks/projection/inspect.ts'
import { postgres as database } from '../../../../src/entries/databases.ts'
import { open } from '../../../../src/entries/index.ts'
import { postgres } from '../../../../src/entries/postgres.ts'
import { internal } from '../../../../src/foundation/internal.ts'
import { PostgresServer, requirePostgres } from '../../../support/servers/postgres-server.ts'

const WAIT = { waitMs: 30_000 }
const POLL = { timeout: 30_000 }

describe.runIf(requirePostgres())(
  'an SQL projection of an event store on PostgreSQL',
  { timeout: 60_000 },
  () => {
    const server = new PostgresServer()
    beforeAll(() => server.start(), 60_000)
    afterAll(() => server[Symbol.asyncDispose]())

    async function setUp(name: string) {
      const dure = await open({ engine: postgres({ url: server.url }), logger: recordingLogger() })
      const into = database(server.url)
      onTestFinished(() => dure.close().then(() => into.close()))
      const from = dure.eventStore(name, { initial: 0, evolve: (count, _: string) => count + 1 })
      const troubles: string[] = []
      return {
        dure,
        troubles,
        write: (note: string) => from.decide('t-1', () => [note]),
        projection: (version: number, clean = (note: string): string | Promise<string> => note) =>
          dure.projection<string>(name, {
            from,
            into,
            version,
            onTrouble: ({ error }) => void troubles.push(error),
            create: (sql) => sql.query('create table note (body text)'),
            handle: async ({ data }, sql) => sql.query('insert into note values ($1)', [await clean(data)]),
          }),
        count: async () =>
          (await into.transaction((sql) => sql.query(`select from ${name}.note`))).rows.length,
        listed: async () =>
          (await Array.fromAsync(listProjections(dure.store, dure[internal].log))).filter(
            (each) => each.name === name,
          ),
      }
    }

    test('a NUL blocks it with a report that names the event and a repair that works', async () => {
      const { dure, write, projection, troubles, count, listed } = await setUp('tickets')
      const running = await projection(1).run()
      await write('first')
      await projection(1).upTo('end', WAIT)
      expect(await count()).toBe(1)
      await write('a\0b')
      const error = expect.stringMatching(/^cannot handle event \w+ with key "t-1": .*0x00.*replaceAll/)
      const stuck = { state: 'stuck', isLive: true, isSql: true, behind: 1, processes: 1, error }
      await expect.poll(listed, POLL).toMatchObject([stuck])
      expect(troubles).toEqual([error])
      expect((await dure.health()).workers).toMatchObject([{ state: 'degraded', error }])
      expect(await dure.metrics()).toMatch(/^dure_projection_stuck\{projection="tickets".* 1$/m)

      await running.close()
      const repaired = projection(1, (note) => note.replaceAll('\0', ''))
      await repaired.run()
      await repaired.upTo('end', WAIT)
      expect(await count()).toBe(2)
      await expect.poll(listed, POLL).toMatchObject([{ state: 'live', behind: 0 }])
    })

    test('its rebuild is shown in the list and in health', async () => {
      const { dure, write, projection, listed } = await setUp('rebuilt')
      await write('first')
      await projection(1).run()
      await projection(1).upTo('end', WAIT)
      const resume = Promise.withResolvers<string>()
      await projection(2, () => resume.promise).run()
      await expect.poll(listed, POLL).toMatchObject([{ state: 'live' }, { state: 'building', behind: 1 }])
      const warnings = async () => (await dure.health()).workers.flatMap(({ warning }) => warning ?? [])
      expect(await warnings()).toEqual(['version 2 is being built, and readers see version 1'])
      resume.resolve('')
      await expect.poll(listed, POLL).toMatchObject([{ state: 'replaced' }, { state: 'live', behind: 0 }])
      expect(await warnings()).toEqual([])
    })

    test('an appended and projected event takes seven round trips', async () => {
      const { write, projection, listed } = await setUp('counted')
      const counted = projection(1)
      await counted.run()
      await write('first')
      await counted.upTo('end', WAIT)
      const query = vi.spyOn(pg.Client.prototype, 'query')
      onTestFinished(() => query.mockRestore())
      const statements = () =>
        query.mock.calls.map(([call]: unknown[]) => String((call as { text?: string }).text ?? call))
      const count = (kind: RegExp) => statements().filter((statement) => kind.test(statement)).length
      const events = 60
      const startMs = performance.now()
      for (let i = 1; i <= events; i++) {
        await write('next')
        const isProjected = () => count(/^insert into note/) === i && count(/^commit$/) >= i
        await vi.waitUntil(isProjected, { ...POLL, interval: 5 })
      }
      // The transaction that created the table must not make later ones search the catalog.
      expect(count(/pg_identify_object\(class/)).toBe(0)
      // The checkpoint is copied to the store at most once a second, with the same statement as an append.
      const copies = Math.ceil((performance.now() - startMs) / 1_000)
      const periodic = count(/poll_expiry|\.lease set due|register_ranges/) + copies
      // The rounding omits the few statements that do not recur, such as the reads of a new watch.
      expect(Math.round((statements().length - periodic) / events)).toBeLessThanOrEqual(7)
      await expect.poll(listed, POLL).toMatchObject([{ behind: 0 }])
    })
  },
)
