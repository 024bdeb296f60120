import { join } from 'node:path'
import type { Settings } from '../benchmarks/benchmark.ts'
import { measureContendedLock } from '../benchmarks/coordination.ts'
import { counter } from '../benchmarks/counter.ts'
import { failover } from '../benchmarks/failover.ts'
import { idleGroups } from '../benchmarks/idle-groups.ts'
import { type MeasuredCase, measureSubjects, type Subject } from '../benchmarks/measure-subjects.ts'
import { nodeCosts } from '../benchmarks/node-costs.ts'
import { type Figure, FULL_LOAD, type Pair, partitionedWrites } from '../benchmarks/partitions.ts'
import { measureProcesses, PROCESS_GOALS, PROCESSES } from '../benchmarks/processes.ts'
import { measureRebuild, REBUILD_SIZES } from '../benchmarks/rebuild.ts'
import { replicaReads } from '../benchmarks/replica-reads.ts'
import { SEARCHED_ROWS, search } from '../benchmarks/search.ts'
import { measureSpeed } from '../benchmarks/speed.ts'
import { stall } from '../benchmarks/stall.ts'
import type { CoordinatorTarget } from '../contenders/coordinator.ts'
import { findRedis, RedisServer } from '../contenders/redis/redis-server.ts'
import { LoadGenerator } from '../load/load-generator.ts'
import { type Comparison, type Goals, SPEED_GOALS } from '../report/comparison.ts'
import { formatNumber } from '../report/table.ts'
import { definePart, type Part, shortened } from './part.ts'
import type { Figures } from './row.ts'

const LENGTHS = {
  quick: { kills: 2, stallSeconds: 5, partitionRounds: 1, partitionWarmUpSeconds: 1 },
  normal: { kills: 7, stallSeconds: 20, partitionRounds: 4, partitionWarmUpSeconds: 15 },
  full: { kills: 20, stallSeconds: 600, partitionRounds: 9, partitionWarmUpSeconds: 15 },
} as const

/** The parts that measure three Dure nodes, mostly against etcd. Some rows state their length, which depends on the mode. */
export function clusterParts({ mode }: Settings) {
  const { kills, stallSeconds, partitionRounds, partitionWarmUpSeconds } = LENGTHS[mode]
  return {
    speed: definePart({
      sharesClusters: true,
      measure: async (settings, clusters) => {
        const byName = new Map((await clusters.running()).map((contender) => [contender.name, contender]))
        return measureSpeed(byName, { ...shortened(settings), inFlight: [256] })
      },
      rows: writesAndReads('256 in flight', 256, SPEED_GOALS),
    }),
    processes: definePart({
      sharesClusters: true,
      measure: async (settings, clusters) => measureProcesses(await clusters.running(), shortened(settings)),
      rows: writesAndReads(`${PROCESSES} processes × 1 call`, PROCESSES, PROCESS_GOALS),
    }),
    locks: LOCKS,
    'contended-lock': definePart({
      measure: (settings) => measureContendedLock(settings),
      rows: [
        {
          load: 'One lock, 16 clients',
          peer: 'etcd',
          unit: '/s',
          target: { ratio: 3 },
          figures: lockRates('etcd'),
        },
      ],
    }),
    search: definePart({
      measure: async (settings) => (await search(settings)).data,
      rows: [
        {
          load: `A page of 20 from ${formatNumber(SEARCHED_ROWS[mode])} rows: bytes received`,
          peer: 'evaluated in the client',
          unit: 'MB',
          target: { ratio: 0.01 },
          figures: ({ nodes, client }) => ({ dure: nodes.receivedMB, other: client.receivedMB }),
        },
        {
          load: "The same page: the client's CPU",
          peer: 'evaluated in the client',
          unit: 'ms',
          target: { ratio: 0.05 },
          figures: ({ nodes, client }) => ({ dure: nodes.clientCpuMs, other: client.clientCpuMs }),
        },
      ],
    }),
    counter: definePart({
      measure: async (settings) => (await counter(settings)).data,
      rows: [
        {
          load: 'One counter, 16 clients: p99',
          peer: 'its median',
          unit: 'ms',
          target: { ratio: 5 },
          figures: ({ p99Ms, p50Ms }) => ({ dure: p99Ms, other: p50Ms }),
        },
        {
          load: 'One counter, 16 clients: failed calls',
          unit: '',
          target: { figure: 0 },
          figures: ({ failures }) => ({ dure: failures }),
        },
      ],
    }),
    partitions: definePart({
      measure: (settings) =>
        partitionedWrites({
          ...settings,
          inFlight: [64],
          rounds: partitionRounds,
          warmUpSeconds: partitionWarmUpSeconds,
        }),
      rows: [
        partitionRow('Writes, 64 partitions, 64 in flight', ([few]) => few!),
        partitionRow(`Writes, 64 partitions, ${formatNumber(FULL_LOAD)} in flight`, ([, many]) => many!),
        partitionRow(
          `The same, worst round of ${partitionRounds}`,
          ([, many]) => many!.rounds!.toSorted((a, b) => a.value / a.beside - b.value / b.beside)[0]!,
        ),
      ],
    }),
    'replica-reads': definePart({
      measure: async (settings) => (await replicaReads(settings)).data,
      rows: [
        {
          load: "Five nodes, eventual reads: the busiest node's share of CPU",
          unit: '%',
          target: { figure: 35 },
          figures: ({ eventual }) => ({ dure: eventual.busiestPercent }),
        },
        {
          load: 'Five nodes, getMany of 100 keys: server CPU per key',
          peer: 'Redis MGET',
          unit: 'µs',
          target: { ratio: 4 },
          figures: ({ getMany, redis }) => ({
            dure: getMany.microsecondsPerKey,
            other: redis.microsecondsPerKey,
          }),
        },
      ],
    }),
    failover: definePart({
      measure: async (settings) => (await failover({ ...settings, rounds: kills })).data,
      rows: [
        {
          load: `Failover after \`kill -9\`, median of ${kills}`,
          peer: 'etcd',
          unit: 'ms',
          target: { figure: 400 },
          figures: (found) => {
            const of = (name: string) => found.find(({ contender }) => contender === name)?.medianMs
            return { dure: of('dure')!, other: of('etcd') }
          },
        },
      ],
    }),
    stall: definePart({
      measure: async (settings) => (await stall({ ...settings, seconds: stallSeconds })).data,
      rows: [
        {
          load: `Elections in ${stallSeconds} s of disk stalls`,
          unit: '',
          target: { figure: 0 },
          figures: ({ elections }) => ({ dure: elections }),
        },
      ],
    }),
    rebuild: definePart({
      measure: (settings) => measureRebuild('split', settings),
      rows: [
        {
          load: `Five nodes, p99 of writes while ${REBUILD_SIZES[mode].rebuiltBytes / 1e9} GB is rebuilt`,
          peer: 'before the failure',
          unit: 'ms',
          target: { ratio: 3 },
          figures: ({ rebuilding, before }) => ({ dure: rebuilding.p99Ms, other: before.p99Ms }),
        },
      ],
    }),
    'node-costs': definePart({
      measure: async (settings) => (await nodeCosts(settings)).data,
      rows: [
        {
          load: 'Five idle nodes with a leaderless keyspace',
          unit: 'cores',
          figures: ({ idleCores }) => ({ dure: idleCores }),
        },
        {
          load: "Three nodes' CPU for each MB of a blob",
          unit: 'ms',
          figures: ({ blobMsPerMB }) => ({ dure: blobMsPerMB }),
        },
      ],
    }),
    'idle-groups': definePart({
      measure: async (settings) => (await idleGroups(settings)).data,
      rows: [
        {
          load: '1,000 idle consumer groups',
          unit: 'cores',
          target: { figure: 0.05 },
          figures: ({ withGroups }) => ({ dure: withGroups.totalCores }),
        },
      ],
    }),
  }
}

const LOCKS = definePart({
  sharesClusters: true,
  measure: async (settings, clusters) => {
    await using cleanup = new AsyncDisposableStack()
    const subjects: Subject[] = []
    const add = async (name: string, target: CoordinatorTarget): Promise<void> => {
      const generator = cleanup.use(await LoadGenerator.startCoordinating({ name, pids: [] }, target, 1))
      subjects.push({ name, does: ['lock'], generator })
    }
    for (const { name, target } of await clusters.running()) await add(name, { store: name, target })
    const program = findRedis()
    if (program !== undefined) {
      const server = await RedisServer.start(program, join(settings.directory, 'redis'))
      cleanup.defer(() => server.stop())
      await add(server.name, { store: 'redis', port: server.port })
    }
    const load = { name: 'lock and unlock', work: 'lock', inFlight: 64, isContended: false } as const
    return await measureSubjects(subjects, [load], shortened(settings))
  },
  rows: [
    {
      load: 'Locks, 64 in flight',
      peer: 'etcd',
      unit: '/s',
      target: { ratio: 3 },
      figures: lockRates('etcd'),
    },
    { load: 'Locks, 64 in flight', peer: 'Redis, no disk', unit: '/s', figures: lockRates('redis') },
  ],
})

function lockRates(peer: string): (found: readonly MeasuredCase[]) => Figures {
  return (found) => {
    const of = (name: string) => found.find(({ store }) => store === name)?.result.perSecond
    return { dure: of('dure')!, other: of(peer) }
  }
}

function writesAndReads(
  callers: string,
  inFlight: number,
  goals: Goals,
): Part<readonly Comparison[]>['rows'] {
  return (['put', 'get'] as const).map((operation) => ({
    load: `${operation === 'put' ? 'Writes' : 'Strong reads'}, ${callers}`,
    peer: 'etcd',
    unit: '/s',
    target: { ratio: goals[operation].get(inFlight)! },
    figures: (comparisons) => {
      const { results } = comparisons.find((comparison) => comparison.operation === operation)!
      for (const [name, { errors, firstError }] of Object.entries(results))
        if (errors > 0) throw new Error(`${errors} calls to ${name} failed, the first with: ${firstError}`)
      return { dure: results.dure!.operationsPerSecond, other: results.etcd?.operationsPerSecond }
    },
  }))
}

function partitionRow(
  load: string,
  select: (figures: readonly Figure[]) => Pair,
): Part<readonly Figure[]>['rows'][number] {
  return {
    load,
    peer: 'one group',
    unit: '/s',
    target: { ratio: 0.8 },
    figures: (figures) => {
      const { value, beside } = select(figures)
      return { dure: value, other: beside }
    },
  }
}
