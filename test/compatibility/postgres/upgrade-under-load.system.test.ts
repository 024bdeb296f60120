import { setTimeout as sleep } from 'node:timers/promises'
import pg from 'pg'
import { expect, test } from 'vitest'
import { revisionSql } from '../../../src/engines/postgres/schema/migration.ts'
import { REVISION } from '../../../src/engines/postgres/schema/schema-sql.ts'
import { type Dure, type Job, open } from '../../../src/entries/index.ts'
import { postgres } from '../../../src/entries/postgres.ts'
import { openRelease, previousRelease } from '../../support/releases/release.ts'
import { PostgresServer, requirePostgres } from '../../support/servers/postgres-server.ts'
import { eventually } from '../../support/waiting.ts'

const KINDS = ['plain', 'bulk', 'keyed', 'staged', 'confirmed', 'saga'] as const
type Kind = (typeof KINDS)[number]
type Version = 'old' | 'new'

/** Large enough for the engine's path for large commits. */
const BULK_SIZE = 150
const KEYS = 3
const STEPS = ['first', 'second']
/** A producer waits while its kind has this many calls unfinished. */
const BACKLOG_CALLS_MAX = 4

/** What the producers have added and the handlers have run. An id is `VERSION/NUMBER`, with the producer's version. */
class Ledger {
  readonly added = new Map<Kind, string[]>(KINDS.map((kind) => [kind, []]))
  readonly ran = new Map<Kind, string[]>(KINDS.map((kind) => [kind, []]))
  /** Each `KIND: PRODUCER to WORKER` since the last `expectRuns`. */
  readonly #routes = new Set<string>()

  record(kind: Kind, id: string, worker: Version): void {
    this.ran.get(kind)!.push(id)
    this.#routes.add(`${kind}: ${id.split('/')[0]} to ${worker}`)
  }

  backlog(kind: Kind): number {
    return this.added.get(kind)!.length - this.ran.get(kind)!.length
  }

  /** Waits until, from now on, every kind of work of each producer has run in the worker. */
  async expectRuns(producers: readonly Version[], worker: Version | 'any'): Promise<void> {
    this.#routes.clear()
    const workers = worker === 'any' ? ['old', 'new'] : [worker]
    const wanted = KINDS.flatMap((kind) => producers.map((producer) => `${kind}: ${producer}`))
    const isMissing = (route: string) => !workers.some((to) => this.#routes.has(`${route} to ${to}`))
    await eventually(() => wanted.filter(isMissing)).toEqual([])
  }
}

function application(dure: Dure, version: Version, pool: pg.Pool, ledger: Ledger) {
  const queueOf = (kind: Kind) =>
    dure.queue<string>(kind, kind === 'keyed' ? { key: keyOf, perKey: { concurrency: 1 } } : {})
  const inTransaction = async (kind: Kind, id: string, write: (tx: pg.PoolClient) => Promise<unknown>) => {
    const tx = await pool.connect()
    try {
      await tx.query('begin')
      await tx.query('insert into effects values ($1, $2)', [kind, id])
      await write(tx)
      await tx.query('commit')
    } finally {
      tx.release(true)
    }
  }
  const saga = dure.saga('saga', async (steps) => {
    for (const name of STEPS)
      await steps.step(name, () => ledger.record('saga', `${steps.id}/${name}`, version))
  })
  const handle = async (kind: Kind, job: Job<string>) => {
    if (kind === 'confirmed')
      await inTransaction(kind, job.data, (tx) => dure.transact((t) => t.confirm(job), { tx }))
    ledger.record(kind, job.data, version)
  }
  /** Makes one call, and returns the ids that must run because of it. */
  const add = async (kind: Kind, id: string): Promise<string[]> => {
    if (kind === 'saga') return saga.start(undefined, { id }).then(() => STEPS.map((name) => `${id}/${name}`))
    const ids = kind === 'bulk' ? Array.from({ length: BULK_SIZE }, (_, i) => `${id}/${i}`) : [id]
    if (kind === 'bulk') await queueOf(kind).addMany(ids)
    else if (kind === 'staged') await inTransaction(kind, id, (tx) => queueOf(kind).add(id, { tx }))
    else await queueOf(kind).add(id)
    return ids
  }
  return {
    async work(): Promise<AsyncDisposableStack> {
      const workers = new AsyncDisposableStack()
      for (const kind of KINDS) {
        const concurrency = kind === 'bulk' ? BULK_SIZE : 3
        const worker = await (kind === 'saga'
          ? saga.work({ concurrency })
          : queueOf(kind).work((job) => handle(kind, job), { concurrency }))
        workers.defer(() => worker.close({ timeoutMs: 60_000 }))
      }
      return workers
    },
    produce(): AsyncDisposable {
      let isProducing = true
      const producing = Promise.allSettled(
        KINDS.map(async (kind) => {
          const backlogMax = BACKLOG_CALLS_MAX * (kind === 'bulk' ? BULK_SIZE : STEPS.length)
          for (let n = 0; isProducing; await sleep(kind === 'bulk' ? 200 : 30))
            if (ledger.backlog(kind) < backlogMax)
              ledger.added.get(kind)!.push(...(await add(kind, `${version}/${n++}`)))
        }),
      )
      return {
        async [Symbol.asyncDispose]() {
          isProducing = false
          expect((await producing).filter(({ status }) => status === 'rejected')).toEqual([])
        },
      }
    },
  }
}

const numberOf = (id: string): number => Number(id.split('/')[1])
const keyOf = (id: string): string => `key-${numberOf(id) % KEYS}`

const RELEASED_REVISION = 11

test.runIf(requirePostgres())(
  'a store of the previous release is upgraded under load, old and new clients share it, and all work runs once',
  { timeout: 240_000 },
  async () => {
    await using cleanup = new AsyncDisposableStack()
    const server = cleanup.use(new PostgresServer())
    await server.start()
    const pool = cleanup.adopt(new pg.Pool({ connectionString: server.url }), (opened) => opened.end())
    const column = async (text: string) =>
      (await pool.query({ text, rowMode: 'array' })).rows.map(([value]) => value)
    // Starting the server has created today's schema.
    await pool.query('drop schema dure cascade; create table effects (kind text, id text)')
    const ledger = new Ledger()
    const release = openRelease(previousRelease)
    const engine = (await release.loadPostgres()).postgres({ url: server.url })
    const old = application(cleanup.use(await (await release.load()).open({ engine })), 'old', pool, ledger)

    const oldWorkers = cleanup.use(await old.work())
    await using producers = new AsyncDisposableStack()
    producers.use(old.produce())
    await ledger.expectRuns(['old'], 'old')
    expect(await column(`select ${revisionSql('dure')}`)).toEqual([RELEASED_REVISION])

    const dure = cleanup.use(await open({ engine: postgres({ url: server.url }) }))
    await dure.cursor({ timeoutMs: 60_000 })
    expect(await column(`select ${revisionSql('dure')}`)).toEqual([REVISION])
    const next = application(dure, 'new', pool, ledger)
    producers.use(next.produce())
    const both = ['old', 'new'] as const
    await ledger.expectRuns(both, 'old')
    const newWorkers = cleanup.use(await next.work())
    for (let round = 0; round < 3; round++) await ledger.expectRuns(both, 'any')
    await oldWorkers.disposeAsync()
    await ledger.expectRuns(both, 'new')
    // The deploy is rolled back, which leaves the schema as it is.
    const oldWorkersAgain = cleanup.use(await old.work())
    await newWorkers.disposeAsync()
    await ledger.expectRuns(both, 'old')
    await producers.disposeAsync()

    await eventually(() =>
      column(`select id from dure.jobs where state <> 'done'
        union all select id from dure.saga_runs where state <> 'done'`),
    ).toEqual([])
    await oldWorkersAgain.disposeAsync()
    for (const kind of KINDS)
      expect(ledger.ran.get(kind)!.toSorted(), kind).toEqual(ledger.added.get(kind)!.toSorted())
    for (const kind of ['staged', 'confirmed'] as const) {
      const effects = await column(`select id from effects where kind = '${kind}'`)
      expect(effects.toSorted(), kind).toEqual(ledger.added.get(kind)!.toSorted())
    }
    // Each producer adds its jobs one after another, so those of one key have an order.
    const byLine = (ids: readonly string[]) => Object.groupBy(ids, (id) => `${id.split('/')[0]} ${keyOf(id)}`)
    expect(byLine(ledger.ran.get('keyed')!)).toEqual(byLine(ledger.added.get('keyed')!))
  },
)
