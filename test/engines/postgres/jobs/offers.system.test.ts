import { once } from 'node:events'
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import type { Steps } from '../../../../src/blocks/saga/steps.ts'
import { open } from '../../../../src/entries/index.ts'
import { postgres } from '../../../../src/entries/postgres.ts'
import { ask } from '../../../support/servers/ask.ts'
import { requirePooler, startPooler } from '../../../support/servers/pooler.ts'
import { connect, createDatabase, openOn } from '../../../support/servers/postgres-databases.ts'
import { PostgresServer, requirePostgres } from '../../../support/servers/postgres-server.ts'
import { TcpDoor } from '../../../support/servers/tcp-door.ts'
import { blockClaims, PATIENT, POLL, startScene, startWithOffer, WARM_UP } from './offer-scene.ts'

describe.runIf(requirePostgres())('offers on PostgreSQL', { timeout: 120_000 }, () => {
  const server = new PostgresServer('max_connections = 300\nfsync = off\n')
  beforeAll(() => server.start(), 60_000)
  afterAll(() => server[Symbol.asyncDispose]())

  const newScene = async (settings = {}) => startScene(await createDatabase(server.url, settings))

  const withOffer = async (fate: 'hold' | 'lose', options?: { concurrency: number }) =>
    startWithOffer(await createDatabase(server.url), fate, options)

  type Scene = Awaited<ReturnType<typeof startScene>>
  const inTransaction = async (
    { url }: Scene,
    write: (tx: Awaited<ReturnType<typeof connect>>) => Promise<unknown>,
  ) => {
    const tx = await connect(url)
    await tx.query('begin')
    await write(tx)
    await tx.query('commit')
  }
  const ADDS: Record<string, (scene: Scene) => Promise<unknown>> = {
    add: ({ queue }) => queue.add('a'),
    'an add with a priority': ({ queue }) => queue.add('a', { priority: 5 }),
    'an add with an idempotency key': ({ queue }) => queue.add('a', { idempotencyKey: 'once' }),
    'an add with a unique key': ({ queue }) => queue.add('a', { uniqueKey: 'only' }),
    transact: ({ producer, queue }) => producer.transact(async (tx) => tx.add(queue, 'a')),
    "an add in the application's transaction": (scene) =>
      inTransaction(scene, (tx) => scene.queue.add('a', { tx })),
    add_job: ({ url }) => ask(url, `select dure.add_job('q', '"a"')`),
  }

  test.for(Object.keys(ADDS))('the job of %s is offered', async (name) => {
    const scene = await newScene()
    await scene.work()
    await scene.activate()
    await scene.intercept('deliver')
    await ADDS[name]!(scene)
    await scene.expectRuns('a')
    expect([scene.offers.count, await scene.count('offer')]).toEqual([1, 0])
  })

  test('a worker with one slot gets each job as an offer, also if the server is serializable', async () => {
    const { work, activate, intercept, queue, offers } = await newScene({
      default_transaction_isolation: 'serializable',
    })
    await work({ concurrency: 1 })
    await activate()
    await intercept('deliver')
    for (let i = 0; i < 5; i++) await (await queue.add('a')).result()
    expect(offers.count).toBe(5)
  })

  test.for(['idempotencyKey', 'uniqueKey'])(
    'a duplicate of an offered job is not added (%s)',
    async (option) => {
      const { work, activate, intercept, queue, producer, offers, expectRuns, count } = await newScene()
      await work()
      await activate()
      await intercept('hold')
      const first = await queue.add('a', { [option]: 'once' })
      // An add with a unique key revokes the offer. The job must not end, and free its key, before that add has.
      await blockClaims(producer)
      expect([await count('offer'), (await queue.add('b', { [option]: 'once' })).id]).toEqual([1, first.id])
      offers.release()
      await queue.resume()
      await first.result()
      await expectRuns('a')
    },
  )

  test('jobs that are large, delayed, expiring, debounced or added together are claimed as usual', async () => {
    const { work, activate, queue, offers } = await newScene()
    await work()
    const adds = [
      async () => [await queue.add('x'.repeat(16_400))],
      async () => [await queue.add('a', { delayMs: 5 })],
      async () => [await queue.add('a', { expiresInMs: 60_000 })],
      async () => [await queue.add('a', { debounce: { key: 'k', delayMs: 1 } })],
      () => queue.addMany(['a', 'b']),
    ]
    for (const add of adds) {
      await activate()
      for (const job of await add()) await job.result()
      expect(offers.count).toBe(0)
    }
    await activate()
    await (await queue.add('x'.repeat(16_000))).result()
    expect(offers.count).toBe(1)
  })

  test('a worker with a rate limit takes no offers', async () => {
    const { work, queue, count } = await newScene()
    await work({ perSecond: 1_000 })
    const runOne = async () => (await queue.add(WARM_UP)).result()
    await expect.poll(() => runOne().then(() => count('watcher where id < 0')), POLL).toBe(1)
    await runOne()
    expect(await count('permit')).toBe(0)
  })

  test.for(['an offer', 'a claim'])(
    'a worker that %s has filled gets no offer, so later jobs wait in order',
    async (way) => {
      const { work, activate, intercept, queue, offers, expectRuns, finish } = await newScene()
      await work({ concurrency: 1 })
      await activate()
      await intercept('deliver')
      await queue.add('long', way === 'a claim' ? { expiresInMs: 60_000 } : {})
      await expectRuns('long')
      const low = await queue.add('low')
      expect(await queue.get(low.id).state()).toMatchObject({ state: 'waiting', attempts: 0 })
      await queue.add('high', { priority: 1 })
      expect(offers.count).toBe(way === 'a claim' ? 0 : 1)
      finish()
      await expectRuns('long', 'high', 'low')
    },
  )

  test('no job is offered ahead of those that the same worker was asked to claim', async () => {
    const { work, activate, url, offers, expectRuns } = await newScene()
    await work({ concurrency: 1 })
    await activate()
    const add = (name: string) => `select dure.add_job('q', '"${name}"');`
    const drain = "select dure.commit(gen_random_uuid(), 1, '[]');"
    await ask(url, `${add('a')}${add('b')}${drain}${add('c')}${drain}`)
    await expectRuns('a', 'b', 'c')
    expect(offers.count).toBe(0)
  })

  test("a worker's own claim revokes the offer that it has not seen, and the late acceptance fails", async () => {
    const { queue, offers, runs, job, activate } = await withOffer('hold', { concurrency: 1 })
    // Later offers arrive, but this one stays held.
    offers.fate = () => 'deliver'
    await (await queue.add('b')).result()
    await job.result()
    offers.release()
    await activate()
    expect(runs.toSorted()).toEqual(['a', 'b'])
    expect(await job.state()).toMatchObject({ state: 'done', attempts: 1 })
  })

  test("another worker's claim revokes an offer before it is overdue", async () => {
    const { work, runs, offers, url } = await withOffer('lose')
    offers.release()
    // The first worker is stalled, and hears of nothing.
    await ask(url, "update dure.watcher set due = '-infinity'")
    await ask(url, `select dure.add_job('q', '"b"', wake_workers => false)`)
    await work({ concurrency: 1 })
    await expect.poll(() => runs.toSorted(), POLL).toEqual(['a', 'b'])
  })

  test.for(['hold', 'lose'] as const)(
    'an overdue offer is revoked and uses no attempt (%s)',
    async (fate) => {
      const { offers, makeOverdue, expectRuns, job, activate } = await withOffer(fate)
      await makeOverdue()
      await job.result()
      offers.release()
      await activate()
      await expectRuns('a')
      expect(await job.state()).toMatchObject({ attempts: 1, runs: 1 })
    },
  )

  test('a stalled worker cannot accept a job that has passed to another', async () => {
    const { url, work, offers, makeOverdue, runs, job, worker } = await withOffer('hold')
    await ask(url, "update dure.watcher set due = '-infinity'")
    await makeOverdue()
    await work()
    await job.result()
    offers.release()
    await worker.close(PATIENT)
    expect(runs).toEqual(['a'])
  })

  test('a standby claims the job of a stalled worker, without waiting for the expiry poll', async () => {
    const { work, activate, intercept, queue, offers } = await newScene()
    await Promise.all([work(), work()])
    await activate(2)
    await intercept('lose')
    // The chosen worker may be between two permits.
    while (offers.count === 0) await (await queue.add('a')).result()
  })

  test('the offer to a worker whose lease expires uses no attempt', async () => {
    const { url, expectRuns, offers, work } = await withOffer('lose')
    offers.release()
    await ask(url, "update dure.watcher set due = '-infinity'; update dure.lease set due = clock_timestamp()")
    await work()
    await expectRuns('a')
  })

  test('a worker whose listening session has ended gets no offer', async () => {
    const { url, work, activate, queue, count, intercept } = await newScene()
    await work()
    await activate()
    await intercept('lose')
    await ask(
      url,
      "update dure.watcher set channel = 'dead' where id < 0; update dure.permit set channel = 'dead'",
    )
    await queue.add('a')
    expect(await count('offer')).toBe(0)
  })

  test('an acceptance is refused while a row that comes first exists, and may be repeated', async () => {
    const { url } = await withOffer('lose')
    const accept = async (ahead: string) => {
      const call = `dure.accept_offer(channel, number, label, version, false, ${ahead})`
      const sql = `select claimed_key = key as is_claimed from dure.permit, dure.entry, ${call} where label is not null and position('run' in key) > 0`
      return (await ask(url, sql))[0]!.is_claimed
    }
    expect(await accept('array[version], array[key]')).toBeNull()
    expect([await accept("array[version], array['gone'::bytea]"), await accept("'{}', '{}'")]).toEqual([
      true,
      true,
    ])
  })

  test('the job runs once if the response to its acceptance is lost', async () => {
    const { url, work, activate, intercept, queue, count, expectRuns } = await newScene()
    const { host } = new URL(url)
    const door = await TcpDoor.before(host)
    onTestFinished(() => door[Symbol.asyncDispose]())
    await work({ concurrency: 1 }, await openOn(url.replace(host, door.endpoint)))
    await activate()
    await intercept('deliver')
    door.swallowAnswersTo((said) => said.includes('run_accept_offer'))
    const job = await queue.add('a')
    await vi.waitUntil(async () => door.hasSwallowed && (await count('offer')) === 0, POLL)
    door.answerAgain()
    await job.result()
    await expectRuns('a')
  })

  test('a closing worker returns the job that it has not seen', async () => {
    const { worker, job, offers, runs } = await withOffer('hold')
    await worker.close(PATIENT)
    expect(await job.state()).toMatchObject({ state: 'waiting', attempts: 0 })
    offers.release()
    expect(runs).toEqual([])
  })

  test('a closed worker gets no offer', async () => {
    const { work, activate, queue, permits } = await newScene()
    const { worker } = await work()
    await activate()
    await worker.close(PATIENT)
    expect(await permits()).toBe(0)
    expect(await queue.get((await queue.add('a')).id).state()).toMatchObject({ state: 'waiting' })
  })

  test('a paused queue makes no offers', async () => {
    const { work, activate, queue, offers, expectRuns } = await newScene()
    await work()
    await activate()
    await queue.pause()
    expect(await queue.get((await queue.add('a')).id).state()).toMatchObject({ state: 'waiting' })
    await queue.resume()
    await expectRuns('a')
    expect(offers.count).toBe(0)
  })

  test('a watch of the claims alone is notified of an offer', async () => {
    const { url, work, activate, queue } = await newScene()
    await work()
    await activate()
    const listener = await connect(url)
    const notified = new Promise((resolve) =>
      listener.once('notification', ({ payload }) => resolve(payload)),
    )
    const key = (kind: string) => `'\\x${Buffer.from(`+queue\0q\0${kind}`).toString('hex')}'`
    await listener.query(
      `listen own; insert into dure.watcher values ('own', 7, ${key('')}, ${key('run')}, ${key('s')}, 'infinity')`,
    )
    await queue.add('long')
    expect(await notified).toBe('7')
  })

  describe('with a key', () => {
    async function withKeys(fate: 'deliver' | 'hold' | 'lose') {
      const scene = await newScene()
      const working = await scene.work()
      await scene.activate(1, `${WARM_UP}@other`)
      await expect.poll(() => scene.count("entry where position('group' in key) > 0"), POLL).toBe(0)
      await scene.activate()
      await scene.intercept(fate)
      return { ...scene, ...working }
    }

    test("an idle key's job is offered, and leaves no row of the key behind", async () => {
      const { queue, offers, count, url, expectRuns } = await withKeys('deliver')
      await (await queue.add('a@k')).result()
      await ask(url, `select dure.add_job('q', '"b@k"', key => 'k')`)
      await expectRuns('a@k', 'b@k')
      await expect.poll(() => count("entry where position('group' in key) > 0"), POLL).toBe(0)
      expect(offers.count).toBe(2)
    })

    test("a busy key's job is not offered", async () => {
      const { queue, offers, expectRuns, finish } = await withKeys('deliver')
      await queue.add('long@k')
      await expectRuns('long@k')
      expect(await queue.get((await queue.add('b@k')).id).state()).toMatchObject({ state: 'waiting' })
      finish()
      await expectRuns('long@k', 'b@k')
      expect(offers.count).toBe(1)
    })

    test('a job is not offered after the limits have changed', async () => {
      const { url, queue, offers } = await withKeys('deliver')
      await ask(url, 'update dure.permit set limits_version = limits_version - 1')
      await (await queue.add('a@k')).result()
      expect(offers.count).toBe(0)
    })

    test('cancelling the job on offer frees its key at once', async () => {
      const { queue, producer, offers, count, expectRuns } = await withKeys('lose')
      const { id } = await queue.add('a@k')
      await vi.waitUntil(() => offers.count === 1, POLL)
      offers.release()
      await blockClaims(producer)
      await queue.get(id).cancel()
      expect(await count("entry where position('group' in key) > 0 and due is not null")).toBe(0)
      await queue.add('b@k')
      await queue.resume()
      await expectRuns('b@k')
    })

    test.for(['revoked', 'discarded'])('the job of a %s offer stays ahead of later ones', async (way) => {
      const { url, queue, offers, expectRuns } = await withKeys('lose')
      await queue.add('a@k')
      await vi.waitUntil(() => offers.count === 1, POLL)
      offers.release()
      if (way === 'discarded') await ask(url, 'delete from dure.offer; delete from dure.permit')
      await queue.addMany(['b@k', 'c@k'])
      await expectRuns('a@k', 'b@k', 'c@k')
    })
  })

  test('the start of a saga is offered, and a lost offer only delays it', async () => {
    const { url, producer, offers, permits, intercept, makeOverdue } = await newScene()
    let stepCount = 0
    const body = (steps: Steps) => steps.step('only', () => ++stepCount)
    await (await openOn(url)).saga('s', body).work()
    const saga = producer.saga('s', body)
    let startCount = 0
    const start = () => saga.start(undefined, { id: `run ${startCount++}` })
    await expect.poll(async () => (await start()).result().then(permits), POLL).toBe(1)
    const [offersBefore, stepsBefore] = [offers.count, stepCount]
    await intercept('lose')
    const run = await start()
    await vi.waitUntil(() => offers.count > offersBefore, POLL)
    await makeOverdue()
    expect(await run.result()).toBe(stepsBefore + 1)
  })

  test('after a crash of PostgreSQL, the worker returns the job that it never saw, and keeps the one that it runs', async () => {
    await using crashing = new PostgresServer()
    await crashing.start()
    await using cleanup = new AsyncDisposableStack()
    const { work, activate, intercept, queue, offers, expectRuns, finish, producer } = await startScene(
      crashing.url,
    )
    cleanup.use(producer)
    const dure = cleanup.use(
      await open({ engine: postgres({ url: crashing.url }), livenessTimeoutMs: 120_000 }),
    )
    cleanup.defer(finish)
    await work({ concurrency: 5 }, dure)
    await activate()
    await intercept('deliver')
    const long = await queue.add('long')
    await expectRuns('long')
    await intercept('lose')
    await queue.add('a')
    await vi.waitUntil(() => offers.count === 2, POLL)
    offers.release()
    await crashing.kill()
    await crashing.start()
    await expectRuns('long', 'a')
    finish()
    await long.result()
    await expectRuns('long', 'a')
  })

  test('a worker also returns the job that it never saw if the outage outlasts its lease', async () => {
    await using crashing = new PostgresServer()
    await crashing.start()
    await using cleanup = new AsyncDisposableStack()
    const { work, activate, intercept, queue, offers, expectRuns, producer } = await startScene(crashing.url)
    cleanup.use(producer)
    const engine = postgres({ url: crashing.url })
    const dure = cleanup.use(await open({ engine, livenessTimeoutMs: 3_000 }))
    await work({ concurrency: 5 }, dure)
    // The signal of this job shows when the lease has ended.
    let signal: AbortSignal | undefined
    await dure.queue<void>('witness').work(async (job) => {
      signal ??= job.signal
      if (!signal.aborted) await once(signal, 'abort')
    })
    await producer.queue<void>('witness').add()
    await vi.waitUntil(() => signal, POLL)
    await activate()
    await intercept('lose')
    await queue.add('a')
    await vi.waitUntil(() => offers.count === 1, POLL)
    offers.release()
    await crashing.kill()
    await vi.waitUntil(() => signal!.aborted, POLL)
    await crashing.start()
    await expectRuns('a')
  })

  test.runIf(requirePooler()).for(['transaction', 'session'] as const)(
    'behind PgBouncer in %s mode, jobs run once even if offers are lost',
    async (mode) => {
      const cleanup = new AsyncDisposableStack()
      onTestFinished(() => cleanup.disposeAsync())
      const scene = await startScene(server.url, await startPooler(server.url, cleanup, mode))
      await scene.work()
      if (mode === 'session') await scene.activate()
      scene.offers.fate = () => 'lose'
      await (await scene.queue.add('a')).result()
      await scene.expectRuns('a')
      expect(scene.offers.count).toBe(mode === 'session' ? 1 : 0)
    },
  )
})
