import pg from 'pg'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { etcd } from '../../../src/entries/etcd.ts'
import { type Dure, type Event, open } from '../../../src/entries/index.ts'
import { postgres } from '../../../src/entries/postgres.ts'
import { remoteSuite } from '../../support/block-suites/remote-suite.ts'
import { streamRemovalSuite } from '../../support/block-suites/stream-removal-suite.ts'
import { never, topicSuite } from '../../support/block-suites/topic-suite.ts'
import { EtcdCluster, etcdPrograms, requireEtcd } from '../../support/servers/etcd-cluster.ts'
import { PostgresServer, requirePostgres } from '../../support/servers/postgres-server.ts'

const PATIENT = { timeout: 60_000 }

describe.runIf(requirePostgres())('topics on PostgreSQL', PATIENT, () => {
  const cleanup = new AsyncDisposableStack()
  const server = new PostgresServer()
  let dure: Dure
  beforeAll(async () => {
    await cleanup.use(server).start()
    dure = cleanup.use(await open({ engine: postgres({ url: server.url }) }))
  }, PATIENT.timeout)
  afterAll(() => cleanup.disposeAsync())
  topicSuite(() => dure)
  streamRemovalSuite(() => dure)
  remoteSuite(
    () => dure,
    () => open({ engine: postgres({ url: server.url }) }),
  )

  test('an SQL transaction that confirmed an event cannot commit after the timeout', async () => {
    await using stack = new AsyncDisposableStack()
    const tx = stack.adopt(new pg.Client(server.url), (client) => client.end())
    await tx.connect()
    await tx.query('create table charges (id int)')
    await tx.query('begin; insert into charges values (1)')
    const topic = dure.topic('charged')
    const [staged, retried] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
    const handle = (event: Event<unknown>): Promise<never> => {
      if (event.attempt === 1) staged.resolve(dure.transact((own) => own.confirm(event), { tx }))
      else retried.resolve()
      return never()
    }
    await topic.publish(1)
    const member = await topic.subscribe('g', handle, { timeoutMs: 1_000, graceMs: 0, backoffMs: 0 })
    await Promise.all([staged.promise, retried.promise])
    await expect(tx.query('commit')).rejects.toThrow()
    expect((await tx.query('select * from charges')).rows).toEqual([])
    await member.close({ timeoutMs: 0 })
  })
})

describe.runIf(requireEtcd())('topics on etcd', PATIENT, () => {
  const cleanup = new AsyncDisposableStack()
  let dure: Dure
  let connect: () => Promise<Dure>
  beforeAll(async () => {
    const cluster = cleanup.use(new EtcdCluster({ program: etcdPrograms[0]!, size: 1 }))
    await cluster.start()
    connect = () => open({ engine: etcd({ endpoints: cluster.endpoints }) })
    dure = cleanup.use(await connect())
  }, PATIENT.timeout)
  afterAll(() => cleanup.disposeAsync())
  topicSuite(() => dure)
  streamRemovalSuite(() => dure)
  remoteSuite(
    () => dure,
    () => connect(),
  )
})
