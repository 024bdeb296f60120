import { join } from 'node:path'
import { expect, test } from 'vitest'
import { recordingLogger } from '../../../../src/blocks/core/testing/recording-logger.ts'
import { runInProcess } from '../../../../src/cli/testing/run-in-process.ts'
import { postgres as database } from '../../../../src/entries/databases.ts'
import { type OpenOptions, open } from '../../../../src/entries/index.ts'
import { postgres } from '../../../../src/entries/postgres.ts'
import { ask } from '../../../support/servers/ask.ts'
import { PostgresServer, requirePostgres } from '../../../support/servers/postgres-server.ts'
import { temporaryDirectory } from '../../../support/temporary-directory.ts'

const run = async (...args: readonly string[]) => expect(await runInProcess(args)).toMatchObject({ code: 0 })

test.runIf(requirePostgres())(
  'a consumer and an SQL projection continue in a copy, and the projection refuses an older backup',
  { timeout: 60_000 },
  async () => {
    const root = temporaryDirectory('moved-readers')
    const [original, backup, restored] = [join(root, 'data'), join(root, 'backup'), join(root, 'restored')]
    await using server = new PostgresServer()
    await server.start()
    const into = database(server.url)

    /** Publishes an event, and returns the events that the consumer has handled once both readers have it. */
    const sell = async (options: OpenOptions, id: number, version = 1): Promise<number[]> => {
      await using dure = await open({ ...options, logger: recordingLogger() })
      const from = dure.topic<number>('sold')
      const sales = dure.projection('sales', {
        from,
        into,
        version,
        create: (sql) => sql.query('create table sale (id int)', []),
        handle: ({ data }, sql) => sql.query('insert into sale values ($1)', [data]),
      })
      const seen: number[] = []
      await using _consumer = await from.subscribe('billing', ({ data }) => void seen.push(data))
      const { cursor } = await from.publish(id)
      await expect.poll(() => seen, { timeout: 20_000 }).toContain(id)
      await using _projector = await sales.run()
      await sales.upTo(cursor, { waitMs: 20_000 })
      return seen
    }
    const sold = async () =>
      (await ask(server.url, 'select id from sales.sale order by id')).map(({ id }) => id)

    await sell({ directory: original }, 1)
    await run('backup', backup, '--directory', original)
    await run('copy', '--from', original, '--to', server.url, '--to-schema', 'moved')
    expect(await sell({ engine: postgres({ url: server.url, schema: 'moved' }) }, 2)).toEqual([2])
    expect(await sold()).toEqual([1, 2])

    await run('restore', backup, '--into', restored, '--embedded')
    await expect(sell({ directory: restored }, 3)).rejects.toThrow('restore of an older backup')
    expect(await sell({ directory: restored }, 4, 2)).toEqual([4])
    expect(await sold()).toEqual([1, 3, 4])
    await into.close()
  },
)
