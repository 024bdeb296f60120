import pg from 'pg'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { Dure } from '../../../../src/app/dure.ts'
import { ReferenceEventLog } from '../../../../src/ports/event-log/testing/reference-event-log.ts'
import { PostgresServer, requirePostgres } from '../../../support/servers/postgres-server.ts'

describe.runIf(requirePostgres())('topics on PostgreSQL', { timeout: 60_000 }, () => {
  const server = new PostgresServer()
  beforeAll(() => server.start(), 60_000)
  afterAll(() => server[Symbol.asyncDispose]())

  test.each(['store', 'outbox'])('publish follows an SQL transaction, through the %s', async (name) => {
    const elsewhere = Object.assign(new ReferenceEventLog(), { async [Symbol.asyncDispose]() {} })
    await using dure = new Dure(await server.open(), undefined, {
      events: name === 'outbox' ? elsewhere : undefined,
    })
    const tx = new pg.Client(server.url)
    await tx.connect()
    onTestFinished(() => tx.end())
    const topic = dure.topic<string>(name)
    for (const end of ['rollback', 'commit', 'commit']) {
      await tx.query('begin')
      for (const _ of [1, 2]) await topic.publish(`keyed ${end}`, { tx, idempotencyKey: 'a' })
      expect(await topic.publish(end, { tx })).toBeUndefined()
      await tx.query(end)
    }
    if (name === 'store') await topic.publish('outside', { idempotencyKey: 'a' })
    const published = async () =>
      (await Array.fromAsync(topic.read({ follow: false }))).map(({ data }) => data)
    await expect.poll(published, { timeout: 20_000 }).toEqual(['keyed commit', 'commit', 'commit'])
  })
})
