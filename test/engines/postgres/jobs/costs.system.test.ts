import { readFileSync } from 'node:fs'
import pg from 'pg'
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest'
import type { Dure } from '../../../../src/app/dure.ts'
import { open } from '../../../../src/app/open.ts'
import type { Steps } from '../../../../src/blocks/saga/steps.ts'
import { Expiry } from '../../../../src/engines/postgres/expiry.ts'
import { postgres } from '../../../../src/engines/postgres/postgres.ts'
import { PostgresServer, requirePostgres } from '../../../support/servers/postgres-server.ts'
import { Lockstep } from './lockstep.ts'

/** The first repetition is not counted, because it opens connections and registers watches. */
const REPETITIONS = 4
const TEST_MS = 300_000

interface Clients {
  /** An unused name for a queue, topic, saga or lock. */
  readonly name: string
  readonly caller: Dure
  readonly worker: Dure
  /** The application's own connection. */
  readonly tx: pg.Client
  /** Reports that the operation has had its effect. */
  readonly done: () => void
}

/** Starts the workers, and returns the operation to measure. */
type SetUp = (clients: Clients) => Promise<(repetition: number) => Promise<unknown>>

const sagaOf =
  (stepCount: number): SetUp =>
  async ({ name, caller, worker, done }) => {
    const body = async (steps: Steps, _input: number): Promise<void> => {
      for (let i = 0; i < stepCount; i++) await steps.step(`step ${i}`, () => i)
      done()
    }
    await worker.saga(name, body).work()
    return (n) => caller.saga(name, body).start(n, { id: `${n}` })
  }

const askOf =
  ({ waitMs, runCount }: { readonly waitMs: number; readonly runCount: number }): SetUp =>
  async ({ name, caller, worker, done }) => {
    const body = async (steps: Steps, _input: number): Promise<void> => {
      for await (const message of steps.messages('message', ['add'], { waitMs })) await message.reply(1)
    }
    await worker.saga(name, body).work()
    const runs = await Promise.all(
      Array.from({ length: runCount }, (_, n) => caller.saga(name, body).start(n, { id: `${n}` })),
    )
    return (n) => runs[n % runCount]!.ask('add', n).then(done)
  }

const OPERATIONS: Readonly<Record<string, SetUp>> = {
  async job({ name, caller, worker, done }) {
    await worker.queue(name).work(done)
    return (n) => caller.queue(name).add(n)
  },
  async 'keyed job'({ name, caller, worker, done }) {
    const options = { key: String, perKey: { concurrency: 1 } }
    await worker.queue(name, options).work(done, { concurrency: 8 })
    return (n) => caller.queue(name, options).add(n)
  },
  async 'job confirmed in SQL'({ name, caller, worker, tx, done }) {
    await worker.queue(name).work(async (job) => {
      await tx.query('begin')
      await worker.transact((own) => own.confirm(job), { tx })
      await tx.query('commit')
      done()
    })
    return (n) => caller.queue(name).add(n)
  },
  async event({ name, caller, worker, done }) {
    await worker.topic(name).subscribe('billing', done)
    return (n) => caller.topic(name).publish(n)
  },
  'saga of one step': sagaOf(1),
  'saga of two steps': sagaOf(2),
  'ask, run in memory': askOf({ waitMs: 30_000, runCount: 1 }),
  'ask, run suspended': askOf({ waitMs: Infinity, runCount: 1 }),
  'first ask, run suspended': askOf({ waitMs: Infinity, runCount: REPETITIONS }),
  async lock({ name, caller, done }) {
    return () => caller.lock(name, done)
  },
}

const COLUMNS = ['statements', 'nested statements', 'commits', 'row changes']

describe.runIf(requirePostgres())('on PostgreSQL', () => {
  const server = new PostgresServer(`shared_preload_libraries = 'pg_stat_statements'
    pg_stat_statements.track = all\nfsync = off\n`)
  beforeAll(() => server.start(), 60_000)
  afterAll(() => server[Symbol.asyncDispose]())

  /** Returns the lowest cost among the repetitions, by column. */
  async function measure(name: string, setUp: SetUp): Promise<number[]> {
    await using cleanup = new AsyncDisposableStack()
    const [observer, tx] = [new pg.Client(server.url), new pg.Client(server.url)]
    for (const client of [observer, tx]) await cleanup.adopt(client, () => client.end()).connect()
    await observer.query(
      'set pg_stat_statements.track = none; create extension if not exists pg_stat_statements',
    )
    using lockstep = new Lockstep()
    // Leases are renewed in virtual time, but expire in real time.
    const options = { engine: postgres({ url: server.url }), livenessTimeoutMs: TEST_MS }
    const connect = async () => cleanup.use(await open(options))
    const totals = async (): Promise<number[]> => {
      const text = `select (select sum(calls) from pg_stat_statements(false)) as calls,
        count(distinct commit) as commits, sum(coalesce(cardinality(keys), 1)) as changes from dure.change`
      return Object.values((await lockstep.bypass(observer, text)).rows[0]).map(Number)
    }
    let doneCount = 0
    const clients = {
      name,
      caller: await connect(),
      worker: await connect(),
      tx,
      done: () => void doneCount++,
    }
    // Without an expirer, a staged write would take a longer path.
    await lockstep.bypass(
      observer,
      `insert into dure.expirer values (0, gen_random_uuid(), 'infinity') on conflict do nothing`,
    )
    const { value: operation } = await lockstep.run(() => setUp(clients))
    const samples: number[][] = []
    for (let n = 0; n < REPETITIONS; n++) {
      const before = await totals()
      const { statements } = await lockstep.run(() => operation(n))
      const [calls, ...changes] = (await totals()).map((total, i) => total - before[i]!)
      expect(doneCount).toBe(n + 1)
      samples.push([statements.length, calls! - statements.length, ...changes])
    }
    return COLUMNS.map((_, i) => Math.min(...samples.slice(1).map((sample) => sample[i]!)))
  }

  test('everyday operations cost what the reference says', { timeout: TEST_MS }, async () => {
    // Polls for expired rows depend on time, not on the operations.
    using _polls = vi.spyOn(Expiry.prototype, 'start').mockReturnValue()
    using _checks = vi.spyOn(Expiry.prototype, 'beforeRead').mockResolvedValue()
    const lines = [`| operation | ${COLUMNS.join(' | ')} |`, `| --- |${' ---: |'.repeat(COLUMNS.length)}`]
    for (const [i, [name, setUp]] of Object.entries(OPERATIONS).entries())
      lines.push(`| ${name} | ${(await measure(`costs${i}`, setUp)).join(' | ')} |`)
    const page = readFileSync(new URL('../../../../src/engines/postgres/DESIGN.md', import.meta.url), 'utf8')
    expect(lines.join('\n')).toBe(page.split('\n\n').find((block) => block.startsWith(lines[0]!)))
  })
})
