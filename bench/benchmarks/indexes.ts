import { join } from 'node:path'
import { type Dure, type Keyspace, open } from '../../src/entries/index.ts'
import { postgres } from '../../src/entries/postgres.ts'
import { DureContender } from '../contenders/dure/dure-contender.ts'
import { startPostgres } from '../contenders/postgres/start-postgres.ts'
import { type Call, type Paired, pairedTurns, warmUp } from '../measurement/paired-turns.ts'
import { formatNumber, formatTable } from '../report/table.ts'
import { INDEX_PARTS, type Report, type Settings } from './benchmark.ts'

interface User {
  readonly email: string
  readonly score: number
}

interface Figure extends Paired {
  readonly store: string
  readonly measured: string
  readonly baseline: string
  readonly inFlight: number
  readonly goal: number
}

type Measured = Omit<Figure, 'store'>

interface Store {
  readonly store: string
  readonly start: (cleanup: AsyncDisposableStack, directory: string) => Promise<Dure>
}

const PAGE_ROWS = 20
const PAGE_GOAL = 1.5
const PUT_GOAL = 3
/** A commit has room for 32 inserts with two indexes. */
const FILL_ROWS = 32
const FILL_IN_FLIGHT = 8
const FILL_PROGRESS_ROWS = 50_000
const UPDATED_ROWS = 2_048
const patient = { timeoutMs: 120_000 }

/** Spreads consecutive numbers over all scores, so that the order of the index differs from that of the keys. */
const scoreOf = (i: number): number => Math.imul(i, 0x9e3779b1) >>> 0
const userOf = (i: number): User => ({ email: `${scoreOf(i)}@example.com`, score: scoreOf(i) })

const withIndexes = (dure: Dure, name: string, unique: boolean): Keyspace<User> =>
  dure.keyspace<User>(name, {
    indexes: { email: { by: (user) => user.email, unique }, score: { by: (user) => user.score } },
  })

/** The cost of a sorted page as a keyspace grows, and of a put that maintains two indexes. */
export async function indexes(settings: Settings): Promise<Report> {
  const figures: Figure[] = []
  for (const name of settings.indexStores) {
    const { store, start } = stores[name]
    await using cleanup = new AsyncDisposableStack()
    const dure = cleanup.use(await start(cleanup, join(settings.directory, `indexes-${figures.length}`)))
    const progress = (line: string): void => settings.progress(`indexes, ${store}: ${line}`)
    // The puts come first, so that they do not compete with the compaction that follows a million inserts.
    for (const part of INDEX_PARTS.filter((one) => settings.indexParts.includes(one))) {
      for await (const figure of parts[part](dure, { ...settings, progress })) {
        figures.push({ store, ...figure })
        progress(describeFigure(figure))
      }
    }
  }
  return { benchmark: 'indexes', data: figures, text: formatFigures(figures) }
}

const parts = { puts: measurePuts, pages: measurePages }

const stores: Readonly<Record<Settings['indexStores'][number], Store>> = {
  directory: { store: 'directory', start: (_, directory) => open({ directory }) },
  cluster: {
    store: 'three nodes',
    async start(cleanup, directory) {
      const cluster = new DureContender({ directory })
      cleanup.defer(() => cluster.stop())
      await cluster.start()
      return open({ connect: cluster.target.addresses })
    },
  },
  postgres: {
    store: 'PostgreSQL',
    start: async (cleanup) =>
      open({ engine: postgres({ url: cleanup.use(await startPostgres()).urls[0]! }) }),
  },
}

async function* measurePages(dure: Dure, settings: Settings): AsyncIterable<Measured> {
  const sizes = settings.mode === 'quick' ? [500, 5_000] : [10_000, 1_000_000]
  const pages: Call[] = []
  for (const rows of sizes) {
    settings.progress(`inserting ${formatNumber(rows)} rows`)
    const users = withIndexes(dure, `users-${rows}`, false)
    await fill(users, rows, settings)
    let calls = 0
    pages.push(async () => {
      // Each page starts somewhere else, so the large keyspace gains nothing from a cache of one page.
      const from = 0.9 * scoreOf(calls++)
      const { entries } = await users.index('score').list({ from, limit: PAGE_ROWS, ...patient })
      if (entries.length !== PAGE_ROWS) throw new Error(`expected ${PAGE_ROWS} rows, found ${entries.length}`)
    })
  }
  const [baseline, measured] = sizes.map((rows) => `page of ${PAGE_ROWS} from ${formatNumber(rows)} rows`)
  const paired = await compare([pages[0]!, pages[1]!], 1, settings)
  yield { measured: measured!, baseline: baseline!, inFlight: 1, goal: PAGE_GOAL, ...paired }
}

async function* measurePuts(dure: Dure, settings: Settings): AsyncIterable<Measured> {
  for (const kind of ['insert', 'update'] as const) {
    for (const unique of [false, true]) {
      const name = `${kind}-${unique}`
      const sides = [dure.keyspace<User>(`plain-${name}`), withIndexes(dure, `indexed-${name}`, unique)]
      const puts: Call[] = []
      for (const users of sides) {
        if (kind === 'update') await fill(users, UPDATED_ROWS, settings)
        // Every put changes both index values.
        let next = UPDATED_ROWS
        puts.push(() =>
          users.put(`${kind === 'update' ? next % UPDATED_ROWS : next}`, userOf(next++), patient),
        )
      }
      const measured = `${kind} with two indexes${unique ? ', one unique' : ''}`
      for (const inFlight of [1, 64]) {
        const paired = await compare([puts[0]!, puts[1]!], inFlight, settings)
        yield { measured, baseline: `plain ${kind}`, inFlight, goal: PUT_GOAL, ...paired }
      }
    }
  }
}

async function compare(sides: readonly [Call, Call], inFlight: number, settings: Settings): Promise<Paired> {
  const isQuick = settings.mode === 'quick'
  await warmUp(sides, isQuick ? 100 : 2_000, inFlight)
  return pairedTurns(sides, { inFlight, pairs: settings.rounds ?? (isQuick ? 2 : 20), turnMs: 100 })
}

async function fill(users: Keyspace<User>, rows: number, { progress }: Settings): Promise<void> {
  let next = 0
  let inserted = 0
  let reported = { rows: 0, atMs: performance.now() }
  const insert = async (): Promise<void> => {
    while (next < rows) {
      const numbers = Array.from({ length: Math.min(FILL_ROWS, rows - next) }, () => next++)
      const operations = numbers.map((i) => ({ kind: 'put' as const, key: `${i}`, value: userOf(i) }))
      await users.commit({ operations }, patient)
      inserted += numbers.length
      if (inserted % FILL_PROGRESS_ROWS >= numbers.length) continue
      const rate = (1_000 * (inserted - reported.rows)) / (performance.now() - reported.atMs)
      progress(`${formatNumber(inserted)} rows inserted, the latest at ${formatNumber(rate)} rows/s`)
      reported = { rows: inserted, atMs: performance.now() }
    }
  }
  await Promise.all(Array.from({ length: FILL_IN_FLIGHT }, insert))
}

function describeFigure({ measured, baseline, inFlight, milliseconds, median }: Measured): string {
  const [baselineMs, measuredMs] = milliseconds.map(formatNumber)
  return `${measured}, ${inFlight} in flight: ${measuredMs} ms; ${baseline}: ${baselineMs} ms; ratio ${formatNumber(median)}`
}

function formatFigures(figures: readonly Figure[]): string {
  const left = ['store', 'call', 'baseline'].map((title) => ({ title, align: 'left' as const }))
  const right = ['in flight', 'ms', 'baseline ms', 'ratio', 'goal'].map((title) => ({
    title,
    align: 'right' as const,
  }))
  const rows = figures.map(({ store, measured, baseline, inFlight, milliseconds, median, goal }) => [
    store,
    measured,
    baseline,
    ...[inFlight, milliseconds[1], milliseconds[0], median].map(formatNumber),
    `≤ ${goal}${median > goal ? ' (missed)' : ''}`,
  ])
  return formatTable([...left, ...right], rows)
}
