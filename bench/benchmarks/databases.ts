import { setTimeout as sleep } from 'node:timers/promises'
import { Dure } from '../../src/app/dure.ts'
import { internal } from '../../src/foundation/internal.ts'
import { ReferenceModel } from '../../src/ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../src/ports/key-value/reference/reference-store.ts'
import { waitFor } from '../../src/proof/clusters/wait-for.ts'
import { nodeTime } from '../../src/runtime/node/node-time.ts'
import { SqlSession } from '../../src/sql/replicas/sql-sessions.ts'
import {
  mariadbPools,
  type OpenPools,
  postgresPools,
  type Query,
  ROWS,
  type SqlPools,
} from '../contenders/sql-pools.ts'
import { type Call, type Paired, pairedTurns, warmUp } from '../measurement/paired-turns.ts'
import { formatTable } from '../report/table.ts'
import type { Report, Settings } from './benchmark.ts'

const PAIRS = { full: 1_000, normal: 250, quick: 30 } as const
const TURN_MS = 10
/** Node fully optimizes a function only after a few thousand calls. */
const WARM_UP_MS = { full: 5_000, normal: 2_000, quick: 200 } as const
const IN_FLIGHT = [10, 1]
const NEWEST = 'select * from line order by id desc limit 20'
const NEWEST_SOME = 'select * from line order by id desc limit $1'
const MERGED = { orderBy: 'id desc', limit: 20 }

/** What a visitor does after each write. */
const VISITS = [
  { what: 'one read, immediately', pauseMs: 0, reads: 1 },
  { what: 'one read, 20 ms later', pauseMs: 20, reads: 1 },
  { what: 'ten reads, immediately', pauseMs: 0, reads: 10 },
] as const
const CROWDS = [
  { visitors: 1, writesEach: 50 },
  { visitors: 20, writesEach: 20 },
] as const

interface Comparison {
  readonly what: string
  readonly sides: readonly [bare: Call, dure: Call]
  readonly goal?: number
}

interface Compared extends Paired, Omit<Comparison, 'sides'> {
  readonly inFlight: number
}

/** Counts of reads. */
interface Visited extends Readonly<Record<'all' | keyof SqlPools['replica'], number>> {
  readonly what: string
  readonly visitors: number
}

/** Compares the pools of `dure.databases` with the driver's plain pools, on the same servers. */
export const databases = (settings: Settings) => measure('databases', postgresPools, settings)
export const databasesOnMariadb = (settings: Settings) => measure('databases-mariadb', mariadbPools, settings)

const read = (query: Query, i: number) => query('select text from line where id = $1', [1 + (i % ROWS)])
const write = (query: Query, i: number) =>
  query('update line set changes = changes + 1 where id = $1', [1 + (i % ROWS)])

async function measure(benchmark: string, open: OpenPools, settings: Settings): Promise<Report> {
  const { clock, timer } = nodeTime
  await using cleanup = new AsyncDisposableStack()
  const model = new ReferenceModel({ nowMs: () => clock.monotonicMs(), timer })
  const dure = cleanup.use(new Dure(new ReferenceStore(model)))
  const pools = await open(dure, cleanup)
  const asVisitor = <Result>(run: () => Promise<Result>) =>
    dure[internal].databases.sessions.run(new SqlSession(), run)
  const pairs = settings.rounds ?? PAIRS[settings.mode]

  const compared: Compared[] = []
  await asVisitor(async () => {
    // From here on each read has a position to compare.
    await write(pools.routed, 0)
    await waitFor('the replica', 30_000, () =>
      read(pools.routed, 0).then(() => pools.replica.reads || undefined),
    )
    for (const { sides, ...named } of comparisonsOf(pools)) {
      // A comparison without a goal needs less precision.
      const share = named.goal === undefined ? 0.2 : 1
      await warmUp(sides, share * WARM_UP_MS[settings.mode], Math.max(...IN_FLIGHT))
      for (const inFlight of IN_FLIGHT) {
        const turns = { inFlight, pairs: Math.ceil(share * pairs), turnMs: TURN_MS }
        compared.push({ ...named, inFlight, ...(await pairedTurns(sides, turns)) })
        settings.progress(`${named.what} × ${inFlight}: ${compared.at(-1)!.median.toFixed(2)}`)
      }
    }
  })

  const visited: Visited[] = []
  for (const { what, pauseMs, reads } of VISITS) {
    for (const { visitors, writesEach } of CROWDS) {
      const before = { ...pools.replica }
      const visit = async (visitor: number) => {
        for (let left = writesEach; left > 0; left--) {
          await write(pools.routed, visitor)
          if (pauseMs > 0) await sleep(pauseMs)
          for (let i = 0; i < reads; i++) await read(pools.routed, visitor)
        }
      }
      await Promise.all(Array.from({ length: visitors }, (_, visitor) => asVisitor(() => visit(visitor))))
      const since = (count: keyof typeof before) => pools.replica[count] - before[count]
      const counts = { reads: since('reads'), asked: since('asked'), waited: since('waited') }
      visited.push({ what, visitors, all: visitors * writesEach * reads, ...counts })
    }
  }
  const text = [formatCompared(compared), formatVisited(visited)].join('\n\n')
  return { benchmark, data: { compared, visited }, text }
}

function comparisonsOf({ bare, routed, search, pipelinedSearch }: SqlPools): readonly Comparison[] {
  // The shards share this machine, so the baseline queries all of them concurrently and waits for the slowest.
  const slowest = (text: string, values?: number[]) =>
    Promise.all(bare.shards.map((query) => query(text, values)))
  const merged = () => search(NEWEST, undefined, MERGED)
  const pipelined: Comparison | undefined = pipelinedSearch && {
    what: '20 rows of three shards, with pipelining',
    sides: [() => slowest(NEWEST), () => pipelinedSearch(NEWEST, undefined, MERGED)],
    goal: 1.5,
  }
  return [
    { what: 'read', sides: [(i) => read(bare.replica, i), (i) => read(routed, i)], goal: 1.1 },
    { what: '20 rows of three shards', sides: [() => slowest(NEWEST), merged], goal: 1.5 },
    {
      what: 'the same with a parameter',
      sides: [() => slowest(NEWEST_SOME, [20]), () => search(NEWEST_SOME, [20], MERGED)],
      goal: 1.5,
    },
    ...(pipelined ? [pipelined] : []),
    {
      what: 'three shards, against a query on one shard alone',
      sides: [() => bare.shards[0]!(NEWEST), merged],
    },
    {
      what: 'write, then read; the plain read may be stale',
      sides: [
        (i) => write(bare.primary, i).then(() => read(bare.replica, i)),
        (i) => write(routed, i).then(() => read(routed, i)),
      ],
    },
  ]
}

const columnsOf = (...titles: string[]) =>
  titles.map((title, i) => ({ title, align: i === 0 ? ('left' as const) : ('right' as const) }))

const formatCompared = (found: readonly Compared[]): string =>
  formatTable(
    columnsOf(
      'call',
      'in flight',
      'bare, ms',
      'Dure, ms',
      'ratio of means',
      'median of pairs (95 %)',
      'goal',
    ),
    found.map(({ what, inFlight, milliseconds, ratio, median, interval, goal }) => [
      what,
      String(inFlight),
      ...milliseconds.map((each) => each.toFixed(3)),
      ratio.toFixed(2),
      `${median.toFixed(2)} (${interval.map((each) => each.toFixed(2)).join(' to ')})`,
      goal === undefined ? '' : `${goal}: ${median <= goal ? 'met' : 'missed'}`,
    ]),
  )

const formatVisited = (found: readonly Visited[]): string =>
  formatTable(
    columnsOf('after each write', 'visitors', 'no question', 'no extra round trip', 'served by the replica'),
    found.map(({ what, visitors, all, reads, asked, waited }) => [
      what,
      String(visitors),
      ...[all - asked, all - waited, reads].map((count) => `${Math.floor((100 * count) / all)} %`),
    ]),
  )
