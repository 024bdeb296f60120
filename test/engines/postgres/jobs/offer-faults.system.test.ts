import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import type { Job } from '../../../../src/entries/index.ts'
import { testSeeds } from '../../../../src/proof/simulation/scenarios/testing/test-seeds.ts'
import { SeededRandom } from '../../../../src/runtime/seeded-random.ts'
import { ask } from '../../../support/servers/ask.ts'
import { createDatabase, openOn } from '../../../support/servers/postgres-databases.ts'
import { PostgresServer, requirePostgres } from '../../../support/servers/postgres-server.ts'
import { HeldOffers } from './held-offers.ts'

const STEPS = 120
const POLL = { timeout: 120_000, interval: 20 }
const PATIENT = { timeoutMs: 60_000 }

interface Data {
  readonly n: number
  readonly key?: string
}

/**
 * Covers what `test/model/offers` lacks: a worker of 0.7.0, adds in SQL, and a server that loses its offers. The seed decides
 * the operations and the fate of each offer. Timing decides which jobs are offered, and any outcome must be correct.
 */
describe.runIf(requirePostgres())('random failures of offers on PostgreSQL', { timeout: 240_000 }, () => {
  const server = new PostgresServer('fsync = off\n')
  beforeAll(() => server.start(), 60_000)
  afterAll(() => server[Symbol.asyncDispose]())

  test.for(testSeeds(process.env.DURE_SEED, [2]))(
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
      for (const client of clients) {
        const concurrency = random.integer(1, 3)
        await client.queue<Data>('q', options).work(handlerFor(concurrency), { concurrency })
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
        () => addInSql(any()),
        async () => offers.deliverHeld(),
      ]
      // This is what a crash of the server does to offers.
      const discardOffers = async () => {
        await queue.add(any(), PATIENT)
        await ask(
          url,
          `select pg_advisory_xact_lock(hashtextextended('dure dure', 0)); delete from dure.offer; delete from dure.permit;
            select pg_terminate_backend(pid) from pg_stat_activity where query like 'listen %' and datname = current_database()`,
        )
      }
      for (let step = 0; step < STEPS; step++) {
        await (random.next() < 0.03 ? discardOffers : usual[random.integer(0, usual.length - 1)]!)()
      }
      offers.release()

      const unended = () =>
        ask(url, "select id, state from dure.jobs where state not in ('done', 'cancelled')")
      await expect.poll(unended, POLL).toEqual([])
      expect(violations).toEqual([])
      expect(runs.filter(({ attempt }) => attempt !== 1)).toEqual([])
      const numbers = runs.map(({ n }) => n)
      expect(numbers.toSorted((left, right) => left - right)).toEqual(
        Array.from({ length: count }, (_, n) => n),
      )
      for (const key of new Set(runs.map((run) => run.key).filter(Boolean))) {
        const order = runs.filter((run) => run.key === key).map(({ n }) => n)
        expect(order, key).toEqual(order.toSorted((left, right) => left - right))
      }
    },
  )
})
