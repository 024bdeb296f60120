import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { recordingLogger } from '../../../../src/blocks/core/testing/recording-logger.ts'
import type { Dure } from '../../../../src/entries/index.ts'
import { openRelease } from '../../../support/releases/release.ts'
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

    test('a change warns while a worker of 0.7.0 is alive, and that worker keeps running', async () => {
      const url = await createDatabase(server.url)
      const release = openRelease('72005c79')
      const engine = (await release.loadPostgres()).postgres({ url })
      const oldLogger = recordingLogger()
      const old = (await (await release.load()).open({ engine, logger: oldLogger })) as Dure
      onTestFinished(() => old.close())
      await queueOf(old).work(() => {})
      await (await queueOf(old).add('acme')).result({ waitMs })

      const logger = recordingLogger()
      const queue = queueOf(await openOn(url, { logger }))
      await queue.key('acme').setLimits({ concurrency: 2 })
      expect(logger.events()).toEqual(['older-processes'])
      await (await queue.add('acme')).result({ waitMs })
      expect([(await queue.count()).failed, oldLogger.events()]).toEqual([0, []])

      await queue.work(() => {})
      expect((await queue.key('acme').state()).olderProcesses).toBe(1)
      await old.close()
      await eventually(async () => (await queue.key('acme').state()).olderProcesses).toEqual(0)
    })
  },
)
