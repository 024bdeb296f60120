import { join } from 'node:path'
import driver from 'cassandra-driver'
import { CassandraCluster, findCassandra } from '../contenders/cassandra/cassandra-cluster.ts'
import {
  dureTable,
  entityName,
  FEATURES,
  type FeatureTable,
  fillTable,
  plainClient,
  plainTable,
} from '../contenders/cassandra/feature-tables.ts'
import { cpuTimeMs } from '../measurement/cpu-time.ts'
import { median, medianRatio } from '../measurement/median.ts'
import { formatNumber, formatTable } from '../report/table.ts'
import { CannotRun, type Report, type Settings } from './benchmark.ts'

const ROWS = { quick: [2_000, 20_000], normal: [100_000, 2_000_000], full: [100_000, 2_000_000] } as const
const ROUNDS = { quick: 3, normal: 15, full: 31 } as const
const WARM_ROUNDS = 3
const CALLS_PER_ROUND = 10_000
const IN_FLIGHT = 32
/** The highest ratio of Dure's client CPU time to the driver's that meets the goal. */
const GOAL = 1.3

const anyBelow = (count: number): number => Math.floor(Math.random() * count)
const operations = {
  async get(table: FeatureTable, entity: string): Promise<void> {
    if (typeof (await table.get(entity, FEATURES[anyBelow(FEATURES.length)]!)) !== 'number')
      throw new Error(`a feature of ${entity} is missing in ${table.name}`)
  },
  async list(table: FeatureTable, entity: string): Promise<void> {
    if ((await table.list(entity)).length !== FEATURES.length)
      throw new Error(`features of ${entity} are missing in ${table.name}`)
  },
}

/** Dure's table and the hand-written one, with the same number of rows. */
interface Pair {
  readonly rows: number
  readonly tables: readonly [dure: FeatureTable, plain: FeatureTable]
}

/** The mean cost of a call in one round. */
interface Cost {
  readonly queries: number
  readonly clientUs: number
  readonly serverUs: number
}

interface Figure {
  readonly rows: number
  readonly name: string
  readonly dure: number
  readonly driver: number
  readonly ratio: number
}

/** Compares a table with `partitionAt` with a hand-written one, at two sizes, on one node. */
export async function cassandraEntities(settings: Settings): Promise<Report> {
  const jars = findCassandra()
  if (jars === undefined)
    throw new CannotRun('Cassandra was not found: docs/stores/cassandra.md says how to set CASSANDRA_HOME')
  await using cleanup = new AsyncDisposableStack()
  const cluster = cleanup.use(
    await CassandraCluster.start({
      jars,
      directory: join(settings.directory, 'cassandra'),
      nodes: 1,
      hasNodetool: true,
      settings: { commitlog_sync: 'periodic', commitlog_sync_period: '10s' },
    }),
  )
  const client = cleanup.adopt(plainClient(cluster.endpoints), (each) => each.shutdown())
  const pairs: Pair[] = []
  const figures: Figure[] = []
  for (const rows of ROWS[settings.mode]) {
    const tables = [
      cleanup.use(await dureTable(cluster.endpoints, `dure_${rows}`)),
      cleanup.use(await plainTable(cluster.endpoints, `plain_${rows}`)),
    ] as const
    const rowBytes: number[] = []
    for (const table of tables) {
      settings.progress(`loading ${formatNumber(rows)} rows into ${table.name}`)
      await fillTable(client, table, rows / FEATURES.length)
      rowBytes.push((await compactedBytes(cluster, table)) / rows)
    }
    pairs.push({ rows, tables })
    figures.push(figureOf(rows, 'bytes on disk per row', [rowBytes[0]!], [rowBytes[1]!]))
  }
  figures.push(...(await measureReads(cluster, pairs, settings)))
  return { benchmark: 'cassandra-entities', data: figures, text: formatFigures(figures) }
}

async function compactedBytes(cluster: CassandraCluster, { name }: FeatureTable): Promise<number> {
  const [keyspace, table] = name.split('.') as [string, string]
  await cluster.nodetool('flush', keyspace)
  await cluster.nodetool('compact', keyspace)
  const statistics = JSON.parse(await cluster.nodetool('tablestats', '--format', 'json', name))
  return Number(statistics[keyspace].tables[table].space_used_live)
}

/** Every round visits both sizes and both tables, so that a busy moment of the machine affects all of them. */
async function measureReads(
  cluster: CassandraCluster,
  pairs: readonly Pair[],
  settings: Settings,
): Promise<Figure[]> {
  const figures: Figure[] = []
  for (const [name, operation] of Object.entries(operations)) {
    const costs = pairs.map((): [Cost[], Cost[]] => [[], []])
    for (let round = -WARM_ROUNDS; round < (settings.rounds ?? ROUNDS[settings.mode]); round++) {
      settings.progress(`${name}, ${round < 0 ? 'warming up' : `round ${round + 1}`}`)
      for (const [i, { rows, tables }] of pairs.entries()) {
        for (const side of round % 2 === 0 ? [0, 1] : [1, 0]) {
          const cost = await costOf(cluster, () =>
            operation(tables[side]!, entityName(anyBelow(rows / FEATURES.length))),
          )
          if (round >= 0) costs[i]![side]!.push(cost)
        }
      }
    }
    for (const [i, { rows }] of pairs.entries()) {
      const [dure, plain] = costs[i]!
      const of = (title: string, pick: (cost: Cost) => number) =>
        figureOf(rows, `${title} per ${name}`, dure.map(pick), plain.map(pick))
      figures.push(
        of('queries', ({ queries }) => queries),
        of('client CPU µs', ({ clientUs }) => clientUs),
        of('server CPU µs', ({ serverUs }) => serverUs),
      )
    }
  }
  return figures
}

function serverTimeUs({ pids }: CassandraCluster): number {
  const timeMs = cpuTimeMs(pids)
  if (timeMs === undefined)
    throw new CannotRun('the CPU time of Cassandra cannot be read: it needs a running node on Linux')
  return timeMs * 1_000
}

/** Runs one round. It counts queries on the driver's prototype, because Dure does not expose its client. */
async function costOf(cluster: CassandraCluster, call: () => Promise<void>): Promise<Cost> {
  const { prototype } = driver.Client
  const { execute } = prototype
  let [queries, started] = [0, 0]
  prototype.execute = function (this: unknown, ...args: unknown[]) {
    queries++
    return Reflect.apply(execute, this, args)
  }
  const callOn = async (): Promise<void> => {
    while (started++ < CALLS_PER_ROUND) await call()
  }
  try {
    const serverBeforeUs = serverTimeUs(cluster)
    const before = process.cpuUsage()
    await Promise.all(Array.from({ length: IN_FLIGHT }, callOn))
    const { user, system } = process.cpuUsage(before)
    return {
      queries: queries / CALLS_PER_ROUND,
      clientUs: (user + system) / CALLS_PER_ROUND,
      serverUs: (serverTimeUs(cluster) - serverBeforeUs) / CALLS_PER_ROUND,
    }
  } finally {
    prototype.execute = execute
  }
}

function figureOf(rows: number, name: string, dure: readonly number[], plain: readonly number[]): Figure {
  return { rows, name, dure: median(dure), driver: median(plain), ratio: medianRatio(dure, plain) }
}

function formatFigures(figures: readonly Figure[]): string {
  const numbers = ['rows', 'dure', 'driver', 'ratio'] as const
  const table = formatTable(
    [{ title: 'figure', align: 'left' }, ...numbers.map((title) => ({ title, align: 'right' as const }))],
    figures.map((figure) => [figure.name, ...numbers.map((each) => formatNumber(figure[each]))]),
  )
  const isMet = figures.every(({ name, ratio }) => !name.startsWith('client CPU') || ratio <= GOAL)
  return `${table}\n\nClient CPU within ${GOAL} × the driver's: ${isMet ? 'met' : 'missed'}`
}
