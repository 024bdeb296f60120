import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import type { Job, QueueWorker } from '../../src/entries/index.ts'
import { testSeeds } from '../../src/proof/simulation/scenarios/testing/test-seeds.ts'
import { SeededRandom } from '../../src/runtime/seeded-random.ts'
import { openRelease } from '../promises/release/release.ts'
import { ask } from './ask.ts'
import { HeldOffers } from './held-offers.ts'
import { createDatabase, openOn } from './postgres-databases.ts'
import { PostgresServer, requirePostgres } from './postgres-server.ts'

const STEPS = 120
const POLL = { timeout: 120_000, interval: 20 }
const PATIENT = { timeoutMs: 60_000 }

interface Data {
  readonly n: number
  readonly key?: string
}

/** The seed decides the operations and the fate of each offer. Timing decides which jobs are offered, and any outcome must be correct. */
describe.runIf(requirePostgres())('random failures of offers on PostgreSQL', { timeout: 240_000 }, () => {
  const server = new PostgresServer('fsync = off\n')
  beforeAll(() => server.start(), 60_000)
  afterAll(() => server[Symbol.asyncDispose]())

  test.for(testSeeds(process.env.DURE_SEED, [1, 2]))(
    'with seed %i, each job runs once as its first attempt, and keys keep their order',
    async (seed) => {
      const [random, fates] = [new SeededRandom(seed), new SeededRandom(seed, 'fates')]
      const url = await createDatabase(server.url)
      const offers = new HeldOffers()
      offers.fate = () => (['deliver', 'deliver', 'deliver', 'hold', 'lose'] as const)[fates.integer(0, 4)]!
      // An expired lease would rightly repeat a job.
      const patient = { livenessTimeoutMs: 240_000 }
      const options = { key: ({ key }: Data) => key, perKey: { concurrency: 1 } }
      const [producer, ...clients] = await Promise.all([0, 1, 2].map(() => openOn(url, patient)))
      const queue = producer!.queue<Data>('q', options)

      const runs: (Data & { attempt: number })[] = []
      const violations: string[] = []
      const busyKeys = new Set<string>()
      const cancelled = new Set<number>()
      const handlerFor = (concurrency: number) => {
        let running = 0
        return async ({ data, attempt }: Pick<Job<Data>, 'data' | 'attempt'>): Promise<void> => {
          runs.push({ ...data, attempt })
          if (++running > concurrency) violations.push(`job ${data.n} exceeds the concurrency`)
          if (data.key !== undefined && busyKeys.has(data.key))
            violations.push(`job ${data.n} shares its key`)
          if (data.key !== undefined) busyKeys.add(data.key)
          await (data.n % 3 === 0 ? ask(url, 'select') : undefined)
          busyKeys.delete(data.key!)
          running--
        }
      }
      const work = (at: number): Promise<QueueWorker> => {
        const concurrency = random.integer(1, 3)
        return clients[at]!.queue<Data>('q', options).work(handlerFor(concurrency), { concurrency })
      }
      const workers = [await work(0), await work(1)]
      await using cleanup = new AsyncDisposableStack()
      if (seed % 2 === 0) {
        const release = openRelease('72005c79')
        const engine = (await release.loadPostgres()).postgres({ url })
        const old = cleanup.use(await (await release.load()).open({ engine, ...patient }))
        await old.queue<Data>('q', options).work(handlerFor(1))
      }

      let count = 0
      const plain = (): Data => ({ n: count++ })
      const keyed = (): Data => ({ n: count++, key: `key ${random.integer(1, 4)}` })
      const any = (): Data => (random.next() < 0.5 ? plain() : keyed())
      const addInSql = (data: Data) =>
        ask(
          url,
          `select dure.add_job('q', '${JSON.stringify(data)}', key => ${data.key ? `'${data.key}'` : null})`,
        )
      const usual = [
        () => queue.add(any(), PATIENT),
        async () => (await queue.add(any(), PATIENT)).result(),
        async () => (await queue.add(any(), { idempotencyKey: `once ${count}` })).result(),
        async () => (await queue.add(any(), { uniqueKey: `only ${count}` })).result(),
        async () => (await queue.add(plain(), { priority: random.integer(-1, 1) })).result(),
        () => addInSql(any()),
        async () => offers.deliverHeld(),
      ]
      const rare = [
        () => queue.addMany([any(), any(), any()], PATIENT),
        async () => {
          const data = plain()
          if (await queue.get((await queue.add(data, PATIENT)).id).cancel()) cancelled.add(data.n)
        },
        async () => {
          await queue.pause()
          await queue.add(any(), PATIENT)
          await queue.resume()
        },
        async () => {
          const at = random.integer(0, 1)
          await queue.add(any(), PATIENT)
          await workers[at]!.close(PATIENT)
          workers[at] = await work(at)
        },
        // This is what a crash of the server does to offers.
        async () => {
          await queue.add(any(), PATIENT)
          await ask(
            url,
            `select pg_advisory_xact_lock(hashtextextended('dure dure', 0)); delete from dure.offer; delete from dure.permit;
            select pg_terminate_backend(pid) from pg_stat_activity where query like 'listen %' and datname = current_database()`,
          )
        },
      ]
      for (let step = 0; step < STEPS; step++) {
        const operations = random.next() < 0.9 ? usual : rare
        await operations[random.integer(0, operations.length - 1)]!()
      }
      offers.release()

      const unended = () =>
        ask(url, "select id, state from dure.jobs where state not in ('done', 'cancelled')")
      await expect.poll(unended, POLL).toEqual([])
      expect(violations).toEqual([])
      expect(runs.filter(({ attempt }) => attempt !== 1)).toEqual([])
      const numbers = runs.map(({ n }) => n)
      const expected = Array.from({ length: count }, (_, n) => n).filter(
        (n) => !cancelled.has(n) || numbers.includes(n),
      )
      expect(numbers.toSorted((left, right) => left - right)).toEqual(expected)
      for (const key of new Set(runs.map((run) => run.key).filter(Boolean))) {
        const order = runs.filter((run) => run.key === key).map(({ n }) => n)
        expect(order, key).toEqual(order.toSorted((left, right) => left - right))
      }
    },
  )
})
