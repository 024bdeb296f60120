import { join } from 'node:path'
import { Redis } from 'ioredis'
import { type OpenOptions, open } from '../../src/app/open.ts'
import { postgres } from '../../src/engines/postgres/postgres.ts'
import { testPostgres } from '../../src/proof/clusters/postgres/test-postgres.ts'
import { DureContender } from '../contenders/dure/dure-contender.ts'
import { findRedis, RedisServer } from '../contenders/redis/redis-server.ts'
import { measureCalls } from '../load/measure-calls.ts'
import { formatNumber, formatTable } from '../report/table.ts'
import { CannotRun, type Report, type Settings } from './benchmark.ts'

const IN_FLIGHT = 64
const SECONDS = { quick: 1, normal: 5, full: 20 } as const
const KEYS = Array.from({ length: 1_000 }, (_, i) => `question-${i}`)
const VALUE = { answer: 'x'.repeat(100), score: 0.97 }

interface Row {
  readonly subject: string
  readonly perSecond: number
  readonly p99Ms: number
  /** The hits that the client's own memory served. */
  readonly localPercent: number
}

/** Cache hits from one client, with and without the local layer, against Redis `GET` and `JSON.parse`. */
export async function cache(settings: Settings): Promise<Report<Row[]>> {
  const program = findRedis()
  if (program === undefined)
    throw new CannotRun('redis-server was not found: install it with `apt-get install redis-server`')
  const rows = await onRedis(program, settings)
  rows.push(...(await onDure('a directory', { directory: join(settings.directory, 'embedded') }, settings)))
  const cluster = new DureContender({ directory: join(settings.directory, 'dure') })
  await cluster.start()
  rows.push(
    ...(await onDure('three nodes', { connect: cluster.target.addresses }, settings).finally(() =>
      cluster.stop(),
    )),
  )
  await using servers = await testPostgres()
  rows.push(...(await onDure('PostgreSQL', { engine: postgres({ url: servers.urls[0]! }) }, settings)))
  const titles = [
    `${IN_FLIGHT} in flight`,
    'hits/s',
    'p99 ms',
    '% served locally',
    '× Redis',
    '× pipelined Redis',
  ]
  const text = formatTable(
    titles.map((title, at) => ({ title, align: at === 0 ? 'left' : 'right' })),
    rows.map(({ subject, perSecond, p99Ms, localPercent }) => {
      const ratios = rows.slice(0, 2).map((redis) => perSecond / redis.perSecond)
      return [subject, ...[perSecond, p99Ms, localPercent, ...ratios].map(formatNumber)]
    }),
  )
  return { benchmark: 'cache', data: rows, text }
}

async function onRedis(program: string, settings: Settings): Promise<Row[]> {
  await using cleanup = new AsyncDisposableStack()
  const server = await RedisServer.start(program, join(settings.directory, 'redis'))
  cleanup.defer(() => server.stop())
  const rows: Row[] = []
  for (const enableAutoPipelining of [false, true]) {
    const redis = new Redis({ host: '127.0.0.1', port: server.port, enableAutoPipelining })
    cleanup.defer(() => redis.disconnect())
    await redis.mset(KEYS.flatMap((key) => [key, JSON.stringify(VALUE)]))
    const subject = `Redis GET, ioredis${enableAutoPipelining ? ' with auto-pipelining' : ''}`
    rows.push(await measure(subject, async (key) => JSON.parse((await redis.get(key))!), settings))
  }
  return rows
}

async function onDure(store: string, options: OpenOptions, settings: Settings): Promise<Row[]> {
  await using dure = await open(options)
  const missed = (): never => {
    throw new Error('a lookup was not a hit')
  }
  const rows: Row[] = []
  for (const localMs of [0, 1_000]) {
    const answers = dure.cache(`answers-${localMs}`, { ttlMs: 3_600_000, storeTimeoutMs: 30_000, localMs })
    await Promise.all(KEYS.map((key) => answers.set(key, VALUE, { timeoutMs: 60_000 })))
    const subject = `Dure, ${store}, ${localMs === 0 ? 'no local layer' : `localMs ${localMs}`}`
    const row = await measure(subject, (key) => answers.getOrCompute(key, missed), settings)
    const { hits, localHits } = answers.stats()
    rows.push({ ...row, localPercent: (100 * localHits) / (hits + localHits) })
  }
  return rows
}

async function measure(
  subject: string,
  get: (key: string) => Promise<unknown>,
  settings: Settings,
): Promise<Row> {
  settings.progress(subject)
  const measureMs = (settings.seconds ?? SECONDS[settings.mode]) * 1_000
  const load = { inFlight: IN_FLIGHT, warmUpMs: measureMs / 2, measureMs }
  // The keys in flight differ, so no two calls share a read.
  let next = 0
  const { perSecond, p99Ms } = await measureCalls(() => get(KEYS[next++ % KEYS.length]!), load, [])
  return { subject, perSecond, p99Ms, localPercent: 0 }
}
