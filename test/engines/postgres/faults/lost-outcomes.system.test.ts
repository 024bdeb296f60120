// A consumer has finished an event, and a failover loses commits before the consumer has stored its offset.
import pg from 'pg'
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest'
import { OffsetCommitter } from '../../../../src/blocks/topic/group/offset-committer.ts'
import { postgres } from '../../../../src/engines/postgres/postgres.ts'
import { type Dure, open } from '../../../../src/entries/index.ts'
import { text } from '../../../../src/foundation/bytes.ts'
import { testPostgres } from '../../../../src/proof/clusters/postgres/test-postgres.ts'
import { requirePostgres } from '../../../support/servers/postgres-server.ts'
import { until } from '../../../support/waiting.ts'

const patient = { timeoutMs: 60_000 }

function holdOffsetCommits({ store }: Dure, release: Promise<void>) {
  const commit = store.commit.bind(store)
  store.commit = async (transaction, options) => {
    if (transaction.operations.some(({ key }) => text(key).includes('position'))) await release
    return commit(transaction, options)
  }
}

/** Returns the events that each consumer has handled, by its topic. */
async function failOverBeforeOffsetCommits(cleanup: AsyncDisposableStack) {
  const servers = cleanup.use(await testPostgres({ replicas: 1 }))
  const [cutOff, promoted] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
  let primary = servers.urls[0]!
  const start = async () => {
    const engine = postgres({ url: servers.urls[0]!, replicas: [servers.urls[1]!] })
    return cleanup.use(await open({ engine, livenessTimeoutMs: 120_000 }))
  }
  const handlers: Record<string, (dure: Dure, event: never) => unknown> = {
    reused: () => {},
    intact: () => {},
    unconfirmed: (dure) => dure.keyspace('marks').put('lost', 1),
    confirmed: (dure, event) => dure.transact((own) => own.confirm(event)),
    dead: (_, { data }) => (data === 'kept' ? Promise.reject(new Error('refused')) : undefined),
    async sql(dure, event) {
      const tx = new pg.Client(primary)
      await tx.connect()
      await tx.query('begin')
      await dure.transact((own) => own.confirm(event), { tx })
      await tx.query('commit')
      await tx.end()
    },
  }
  const web = await start()
  const publish = (topic: string, data: string) => web.topic(topic, { key: () => 'a' }).publish(data, patient)
  const handled: Record<string, unknown[]> = {}
  const consumers: Record<string, Dure> = {}
  using finished = vi.spyOn(OffsetCommitter.prototype, 'eventFinished')
  for (const [topic, handle] of Object.entries(handlers)) {
    const dure = (consumers[topic] = await start())
    const seen: unknown[] = (handled[topic] = [])
    const handler = async (event: { data: unknown }) => {
      seen.push(event.data)
      await cutOff.promise
      await handle(dure, event as never)
    }
    await dure.topic(topic).subscribe('audit', handler, { attempts: topic === 'unconfirmed' ? 2 : 1 })
    holdOffsetCommits(dure, promoted.promise)
    await publish(topic, 'kept')
    await until(() => seen.length === 1)
  }
  const { version } = await web.keyspace('marks').put('kept', 1)
  await until(async () => (await servers.query('2', `select from dure.entry where version = ${version}`))[0])
  await servers.cutOff(['2'])
  await until(async () => (await servers.query('1', 'select from pg_stat_replication')).length === 0)

  await publish('reused', 'lost')
  await consumers.intact!.keyspace('marks').put('lost outside the handler', 1)
  cutOff.resolve()
  await until(() => finished.mock.calls.length === Object.keys(handlers).length + 1)
  await servers.kill('1')
  primary = servers.urls[1]!
  await servers.promote('2')
  promoted.resolve()
  for (const topic of Object.keys(handlers)) {
    await publish(topic, 'new')
    await publish(topic, 'last')
  }
  await until(() => Object.values(handled).every((seen) => seen.includes('last')))
  return handled
}

describe.runIf(requirePostgres())('after a failover before an offset commit', () => {
  const cleanup = new AsyncDisposableStack()
  let handled: Record<string, unknown[]>
  beforeAll(async () => {
    handled = await failOverBeforeOffsetCommits(cleanup)
  })
  afterAll(() => cleanup.disposeAsync())

  test.for([
    ['confirmation', 'confirmed'],
    ['confirmation in SQL', 'sql'],
    ['dead letter', 'dead'],
    ['unconfirmed write', 'unconfirmed'],
  ] as const)('an event whose %s was lost is delivered again', ([, topic]) => {
    expect(handled[topic]).toEqual(['kept', 'kept', 'new', 'last'])
  })

  test('the event that reuses the offset of a finished one is delivered', () => {
    expect(handled.reused).toEqual(['kept', 'lost', 'new', 'last'])
  })

  test('a finished event that has survived is not repeated', () => {
    expect(handled.intact).toEqual(['kept', 'new', 'last'])
  })
})
