import { expect, test } from 'vitest'
import { type Dure, type Job, open } from '../../../src/entries/index.ts'
import { postgres } from '../../../src/entries/postgres.ts'
import { utf8 } from '../../../src/foundation/bytes.ts'
import { prefixRange } from '../../../src/ports/key-value/prefix-range.ts'
import { openRelease, previousRelease } from '../../support/releases/release.ts'
import { ask } from '../../support/servers/ask.ts'
import { migrateSchema } from '../../support/servers/migrate-schema.ts'
import { createDatabase } from '../../support/servers/postgres-databases.ts'
import { PostgresServer, requirePostgres } from '../../support/servers/postgres-server.ts'
import { eventually } from '../../support/waiting.ts'

const [FINISHED, WAITING] = [200, 600]
const PATIENT = { timeoutMs: 60_000 }
const NUMBERS = Array.from({ length: FINISHED + WAITING }, (_, n) => n)
const RANGE = prefixRange(utf8('rows\0a\0'))

const queueOf = (dure: Dure) => dure.queue<number, number>('doubles')
const writeRows = (dure: Dure, value: string) =>
  dure.store.commit({
    operations: NUMBERS.slice(0, 20).map((n) => ({
      kind: 'put',
      key: utf8(`rows\0a\0${n}`),
      value: utf8(value),
    })),
  })

test.runIf(requirePostgres())(
  'a store of the previous release keeps its backlog, its results and its change feed, and refuses the watches of that release',
  { timeout: 240_000 },
  async () => {
    await using cleanup = new AsyncDisposableStack()
    const server = cleanup.use(new PostgresServer('fsync = off\n'))
    await server.start()
    const url = await createDatabase(server.url)
    const ran: number[] = []
    const double = ({ data }: Job<number>): number => {
      ran.push(data)
      return 2 * data
    }
    const work = async (dure: Dure, doneCount: number): Promise<void> => {
      await using _ = await queueOf(dure).work(double, { concurrency: 50 })
      await eventually(() => ask(url, `select count(*)::int from dure.jobs where state = 'done'`)).toEqual([
        { count: doneCount },
      ])
    }

    const release = openRelease(previousRelease)
    const engine = (await release.loadPostgres()).postgres({ url })
    const old = cleanup.use(await (await release.load()).open({ engine }))
    const finished = await queueOf(old).addMany(NUMBERS.slice(0, FINISHED), PATIENT)
    {
      await using worker = await (await release.load()).open({ engine })
      await work(worker, FINISHED)
    }
    const waiting = await queueOf(old).addMany(NUMBERS.slice(FINISHED), PATIENT)
    const from = await old.store.cursor(PATIENT)
    await writeRows(old, 'before')
    const oldWatch = cleanup.use(old.store.watch(RANGE))
    await oldWatch.ready
    // It would take a block for the deletion of a key.
    const oldChange = Promise.allSettled([oldWatch[Symbol.asyncIterator]().next()])

    await migrateSchema(url, 'dure', 120_000)
    const dure = cleanup.use(await open({ engine: postgres({ url }) }))
    await writeRows(dure, 'after')
    expect(await oldChange).toMatchObject([{ status: 'rejected' }])
    const values: string[] = []
    for await (const change of dure.store.watch(RANGE, { from }))
      if (values.push(change.kind === 'put' ? Buffer.from(change.value).toString() : '') === 40) break
    expect(values).toEqual([...Array(20).fill('before'), ...Array(20).fill('after')])

    expect(await queueOf(dure).count(PATIENT)).toMatchObject({ waiting: WAITING })
    await work(dure, NUMBERS.length)
    expect(ran.toSorted((a, b) => a - b)).toEqual(NUMBERS)
    const results = [...finished, ...waiting].map(({ id }) => queueOf(dure).get(id).result())
    expect(await Promise.all(results)).toEqual(NUMBERS.map((n) => 2 * n))
    expect(await ask(url, 'select from dure.change where keys is not null')).not.toEqual([])
  },
)
