import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest'
import { postgres } from '../../../../src/engines/postgres/postgres.ts'
import { open } from '../../../../src/entries/index.ts'
import { testPostgres } from '../../../../src/proof/clusters/postgres/test-postgres.ts'
import { requirePostgres } from '../../../support/servers/postgres-server.ts'
import { eventually, until } from '../../../support/waiting.ts'

const patient = { timeoutMs: 30_000 }

async function failOverRunningProcesses(cleanup: AsyncDisposableStack) {
  const servers = cleanup.use(await testPostgres({ replicas: 1 }))
  const start = async () => {
    const logged: unknown[] = []
    const log = (fields: object) => void logged.push('event' in fields && fields.event)
    const engine = postgres({ url: servers.urls[0]!, replicas: [servers.urls[1]!] })
    // The leases outlive the failover.
    const dure = cleanup.use(
      await open({ engine, logger: { warn: log, error: log }, livenessTimeoutMs: 120_000 }),
    )
    const notes = dure.eventStore('notes', {
      initial: [] as string[],
      evolve: (texts, { text }: { text: string }) => [...texts, text],
    })
    return { dure, notes, logged }
  }
  const [web, worker, bystander] = [await start(), await start(), await start()]
  const write = (text: string) => web.notes.decide('a', () => [{ text }], patient)
  await write('kept')
  const handled: string[] = []
  const read: string[] = []
  await worker.notes.subscribe('audit', ({ data }) => void handled.push(data.text))
  const latest = worker.dure.projection<{ text: string }, string>('latest', {
    from: worker.notes,
    version: 1,
    handle: ({ data }, view) => view.put('text', data.text),
  })
  await latest.run()
  const reader: { error?: unknown } = {}
  const follow = async () => {
    for await (const { data } of worker.notes.read()) read.push(data.text)
  }
  follow().catch((error: unknown) => (reader.error = error))
  for await (const { cursor } of web.notes.read({ follow: false }))
    await latest.upTo(cursor, { waitMs: 30_000 })
  const projected = async () => (await latest.get('text')).value
  const isEverywhere = async (text: string) =>
    [handled.at(-1), read.at(-1), await projected()].every((last) => last === text)
  await until(() => isEverywhere('kept'))
  const lease = await bystander.dure.lease({ ttlMs: 120_000 })
  await web.dure.lock('session', () => undefined)
  const { version } = await bystander.dure.keyspace('marks').put('a', 1)
  await until(
    async () => (await servers.query('2', `select from dure.entry where version = ${version}`)).length === 1,
  )
  await servers.cutOff(['2'])
  await until(async () => (await servers.query('1', 'select from pg_stat_replication')).length === 0)

  await write('lost')
  await until(() => isEverywhere('lost'))
  const resumed: { error?: unknown } = {}
  const watch = vi.spyOn(web.dure.store, 'watch')
  Array.fromAsync(web.notes.read({ from: '2' })).catch((error: unknown) => (resumed.error = error))
  await until(async () => watch.mock.calls.length > 0)
  await worker.notes.get('a')
  let isLockAborted = false
  await web.dure
    .lock('seat', async ({ signal }) => {
      await servers.kill('1')
      await servers.promote('2')
      await write('new')
      isLockAborted = signal.aborted
    })
    .catch((error) => expect(error).toMatchObject({ code: 'lease-lost' }))
  return { web, worker, bystander, handled, reader, resumed, projected, lease, isLockAborted }
}

describe.runIf(requirePostgres())('after a failover that lost commits', { timeout: 60_000 }, () => {
  const cleanup = new AsyncDisposableStack()
  let after: Awaited<ReturnType<typeof failOverRunningProcesses>>
  beforeAll(async () => {
    after = await failOverRunningProcesses(cleanup)
  }, 120_000)
  afterAll(() => cleanup.disposeAsync(), 60_000)

  test('a running consumer handles the event that reuses an offset', async () => {
    await eventually(() => after.handled).toContain('new')
  })

  test('a running projection applies that event', async () => {
    await eventually(after.projected).toBe('new')
  })

  test('a reader that has returned a lost event fails', async () => {
    await eventually(() => after.reader.error).toMatchObject({ code: 'compacted' })
  })

  test('a reader that waits at the cursor of a lost event fails', async () => {
    await eventually(() => after.resumed.error).toMatchObject({ code: 'compacted' })
  })

  test('the cached state of a stream contains no lost event', async () => {
    expect((await after.worker.notes.get('a', patient)).state).toEqual(['kept', 'new'])
  })

  test('the holder of a lost lock is aborted, and the loss is logged once', () => {
    expect(after.isLockAborted).toBe(true)
    expect(after.web.logged.filter((event) => event === 'commits-lost')).toHaveLength(1)
  })

  test('a process that has seen no lost commit keeps its lease', async () => {
    const { bystander, lease } = after
    await bystander.dure.keyspace('marks').put('b', 1, { lease, ...patient })
    expect(lease.signal.aborted).toBe(false)
  })
})
