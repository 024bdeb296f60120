import pg from 'pg'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { commandOn } from '../../src/cli/testing/command-on.ts'
import { grantsSql } from '../../src/engines/postgres/schema/grants.ts'
import { type Dure, open } from '../../src/entries/index.ts'
import { postgres } from '../../src/entries/postgres.ts'
import { PostgresServer, requirePostgres } from '../support/servers/postgres-server.ts'
import { type SecuredNode, startSecuredNode } from '../support/servers/secured-node.ts'

/** Pauses and limits a key, and checks that the workers of `worker` obey, and then continue. */
async function controlsWork(dure: Dure, worker = dure, queue = 'hooks', saga = 'trip:eu'): Promise<void> {
  const hooks = dure.queue(queue)
  const trip = dure.saga(saga, () => 1)
  await using _jobs = await worker.queue<number, number>(queue).work(() => 1)
  await using _runs = await worker.saga(saga, () => 1).work()
  for (const block of [hooks, trip]) {
    await block.key('acme').setLimits({ concurrency: 2, perSecond: 100 })
    await block.key('acme').pause()
  }
  const held = [await hooks.add(1, { key: 'acme' }), await trip.start(undefined, { id: 'a', key: 'acme' })]
  await (await hooks.add(1, { key: 'other' })).result()
  await (await trip.start(undefined, { id: 'b', key: 'other' })).result()
  await trip.pause()
  for (const block of [hooks, trip]) {
    expect(await block.key('acme').state()).toMatchObject({ isPaused: true, backlog: 1 })
    await block.key('acme').resume()
  }
  await trip.resume()
  for (const each of held) expect(await each.result()).toBe(1)
}

describe('on a cluster with users', () => {
  let node: SecuredNode
  beforeAll(async () => {
    node = await startSecuredNode()
  })
  afterAll(() => node.stop())

  test('the roles of a queue and a saga cover their pause and their keys', async () => {
    const { dure, refusals, logger } = await node.user(['worker:hooks', 'writer:+saga/trip:eu'])
    await controlsWork(dure)
    expect(refusals()).toEqual([])
    expect(logger.entries).toEqual([])
  })

  test('a worker obeys the changes of another user, and its roles cover the commands', async () => {
    const { dure, refusals } = await node.user(['worker:sms', 'writer:+saga/tour'])
    await controlsWork(node.admin, dure, 'sms', 'tour')
    for (const line of ['queue pause sms --key a', 'queue keys sms --key a', 'saga pause tour'])
      expect((await commandOn(dure.store, line.split(' '))).code).toBe(0)
    expect(refusals()).toEqual([])
  })

  test.for([
    [['worker:mails', 'writer:+saga/order'], 200, 200],
    [['reader:+queue/mails', 'reader:+saga/order'], 200, 403],
    [['viewer'], 403, 403],
    [['worker:mail', 'writer:+saga/orde'], 403, 403],
  ] as const)('over HTTP, %j reads keys with %i, and changes them with %i', async ([roles, read, change]) => {
    const { token, refusals } = await node.user(roles)
    const expectStatus = async (status: number, path: string, body?: object) => {
      const response = await fetch(`${node.web}/v1/${path}`, {
        headers: { authorization: `Bearer ${token}`, 'content-type': 'application/json' },
        ...(body && { method: 'POST', body: JSON.stringify(body) }),
      })
      const expected = status === 200 ? {} : { code: 'forbidden' }
      expect([response.status, await response.json()], path).toMatchObject([status, expected])
    }
    // A request that would change nothing needs no write access, so each case has its own key.
    const key = roles[0]
    for (const block of ['queues/mails', 'sagas/order']) {
      await expectStatus(change, `${block}/keys/pause`, { key })
      await expectStatus(change, `${block}/keys/limits`, { key, limits: { concurrency: 2 } })
      await expectStatus(read, `${block}/keys`)
      await expectStatus(read, `${block}/keys/state?key=a`)
    }
    await node.admin.saga('order', () => 1).resume()
    await expectStatus(change, 'sagas/order/pause', {})
    await expectStatus(key === 'viewer' ? 200 : read, 'sagas/order')
    if (change === 200) expect(refusals()).toEqual([])
  })
})

test.runIf(requirePostgres())('the grants of a PostgreSQL role cover pauses and keys', async () => {
  await using server = new PostgresServer()
  await server.start()
  await (await open({ engine: postgres({ url: server.url }) })).close()
  const owner = new pg.Client({ connectionString: server.url })
  await owner.connect()
  await owner.query(`create role limited login password 'limited'; ${grantsSql('dure', 'limited')}`)
  await owner.end()
  const url = Object.assign(new URL(server.url), { username: 'limited', password: 'limited' }).href
  await using dure = await open({ engine: postgres({ url }) })
  await controlsWork(dure)
})
