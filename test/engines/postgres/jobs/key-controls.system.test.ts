import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import type { Dure } from '../../../../src/entries/index.ts'
import { createDatabase, openOn } from '../../../support/servers/postgres-databases.ts'
import { PostgresServer, requirePostgres } from '../../../support/servers/postgres-server.ts'
import { eventually, waitMs } from '../../../support/waiting.ts'

const queueOf = (dure: Dure, perKey?: { concurrency: number }) =>
  dure.queue<string>('hooks', { key: (tenant) => tenant, perKey })

describe.runIf(requirePostgres())(
  'the limits and the pause of a key on PostgreSQL',
  { timeout: 60_000 },
  () => {
    const server = new PostgresServer('fsync = off\n')
    beforeAll(() => server.start(), 60_000)
    afterAll(() => server[Symbol.asyncDispose]())

    test('the server neither starts nor offers the jobs of a paused key', async () => {
      const url = await createDatabase(server.url)
      const queue = queueOf(await openOn(url))
      const ran: string[] = []
      await queueOf(await openOn(url), { concurrency: 1 }).work(({ data }) => void ran.push(data), {
        concurrency: 5,
      })
      for (let round = 0; round < 10; round++) {
        await (await queue.add('other')).result({ waitMs })
        await queue.key(`paused${round}`).pause()
        await (round % 2 === 0 ? queue.add(`paused${round}`) : queue.addMany([`paused${round}`, 'other']))
      }
      await eventually(() => queue.count()).toMatchObject({ waiting: 10, running: 0 })
      expect(new Set(ran)).toEqual(new Set(['other']))
      for await (const { key } of queue.keys()) await queue.key(key).resume()
      await eventually(() => new Set(ran).size).toEqual(11)
    })
  },
)
