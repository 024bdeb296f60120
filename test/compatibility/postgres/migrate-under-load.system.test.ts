import { setTimeout as sleep } from 'node:timers/promises'
import pg from 'pg'
import { expect, test } from 'vitest'
import { type Dure, type Job, open } from '../../../src/entries/index.ts'
import { postgres } from '../../../src/entries/postgres.ts'
import { openRelease, previousRelease } from '../../support/releases/release.ts'
import { migrateSchema } from '../../support/servers/migrate-schema.ts'
import { PostgresServer, requirePostgres } from '../../support/servers/postgres-server.ts'
import { eventually } from '../../support/waiting.ts'

const KINDS = ['plain', 'bulk', 'keyed', 'staged', 'confirmed', 'saga'] as const
type Kind = (typeof KINDS)[number]

/** Large enough for the engine's path for large commits. */
const BULK_SIZE = 20
const KEYS = 3
const STEPS = ['first', 'second']

/** What the producers have added and the handlers have run. An id is `id/NUMBER`. */
class Ledger {
  readonly added = new Map<Kind, string[]>(KINDS.map((kind) => [kind, []]))
  readonly ran = new Map<Kind, string[]>(KINDS.map((kind) => [kind, []]))
  /** The ids of the calls whose outcome is unknown. */
  readonly inDoubt = new Map<Kind, string[]>(KINDS.map((kind) => [kind, []]))

  record(kind: Kind, id: string): void {
    this.ran.get(kind)!.push(id)
  }

  /** The acknowledged ids, and all those of each call in doubt of which something ran, in the order of their calls. */
  expected(kind: Kind): string[] {
    const started = new Set(this.ran.get(kind)!.map(numberOf))
    const committed = this.inDoubt.get(kind)!.filter((id) => started.has(numberOf(id)))
    return [...this.added.get(kind)!, ...committed].toSorted((a, b) => numberOf(a) - numberOf(b))
  }
}

function application(dure: Dure, pool: pg.Pool, ledger: Ledger) {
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
    for (const name of STEPS) await steps.step(name, () => ledger.record('saga', `${steps.id}/${name}`))
  })
  const handle = async (kind: Kind, job: Job<string>) => {
    if (kind === 'confirmed')
      await inTransaction(kind, job.data, (tx) => dure.transact((t) => t.confirm(job), { tx }))
    ledger.record(kind, job.data)
  }
  const add = (kind: Kind, id: string): Promise<unknown> => {
    if (kind === 'saga') return saga.start(undefined, { id })
    if (kind === 'bulk') return queueOf(kind).addMany(effectsOf(kind, id))
    if (kind === 'staged') return inTransaction(kind, id, (tx) => queueOf(kind).add(id, { tx }))
    return queueOf(kind).add(id)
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
    /**
     * Adds work of each kind until a call has certainly failed, and returns those errors. The previous release reports
     * `unknown` for a call whose statement the migration aborts, or holds up beyond its timeout.
     */
    produce: (): Promise<unknown[]> =>
      Promise.all(
        KINDS.map(async (kind) => {
          for (let n = 0; ; n++) {
            const ids = effectsOf(kind, `id/${n}`)
            try {
              await add(kind, `id/${n}`)
              ledger.added.get(kind)!.push(...ids)
            } catch (error) {
              if ((error as { outcome?: string }).outcome !== 'unknown') return error
              ledger.inDoubt.get(kind)!.push(...ids)
            }
            await sleep(kind === 'bulk' ? 500 : 30)
          }
        }),
      ),
  }
}

/** The ids that must run because of one call. */
function effectsOf(kind: Kind, id: string): string[] {
  if (kind === 'saga') return STEPS.map((name) => `${id}/${name}`)
  return kind === 'bulk' ? Array.from({ length: BULK_SIZE }, (_, i) => `${id}/${i}`) : [id]
}

const numberOf = (id: string): number => Number(id.split('/')[1])
const keyOf = (id: string): string => `key-${numberOf(id) % KEYS}`

test.runIf(requirePostgres())(
  'producers of the previous release are refused from the migration on, and all their acknowledged work runs once',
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
    const openOld = async () =>
      cleanup.use(
        await (await release.load()).open({
          engine: (await release.loadPostgres()).postgres({ url: server.url }),
        }),
      )
    const [producer, worker] = [await openOld(), await openOld()]
    const oldWorkers = cleanup.use(await application(worker, pool, ledger).work())
    const producing = application(producer, pool, ledger).produce()
    await eventually(() => KINDS.filter((kind) => ledger.ran.get(kind)!.length < 3)).toEqual([])

    await expect(migrateSchema(server.url)).rejects.toThrow('still working')
    expect(await column('select format from dure.state')).toEqual([1])
    await oldWorkers.disposeAsync()
    await worker.close()
    await eventually(() =>
      KINDS.filter((kind) => ledger.added.get(kind)!.length <= ledger.ran.get(kind)!.length),
    ).toEqual([])
    await migrateSchema(server.url, 'dure', 120_000)
    expect(await producing).toMatchObject(KINDS.map(() => ({ outcome: 'failed' })))
    await expect(application(producer, pool, ledger).work()).rejects.toThrow('does not exist')

    const dure = cleanup.use(await open({ engine: postgres({ url: server.url }) }))
    const newWorkers = cleanup.use(await application(dure, pool, ledger).work())

    await eventually(() =>
      column(`select id from dure.jobs where state <> 'done'
        union all select id from dure.saga_runs where state <> 'done'`),
    ).toEqual([])
    await newWorkers.disposeAsync()
    for (const kind of KINDS)
      expect(ledger.ran.get(kind)!.toSorted(), kind).toEqual(ledger.expected(kind).toSorted())
    for (const kind of ['staged', 'confirmed'] as const) {
      const effects = await column(`select id from effects where kind = '${kind}'`)
      expect(effects.toSorted(), kind).toEqual(ledger.expected(kind).toSorted())
    }
    // The producer adds its jobs one after another, so those of one key have an order.
    const byKey = (ids: readonly string[]) => Object.groupBy(ids, keyOf)
    expect(byKey(ledger.ran.get('keyed')!)).toEqual(byKey(ledger.expected('keyed')))
  },
)
