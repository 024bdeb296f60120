import { execFile } from 'node:child_process'
import { appendFileSync, existsSync, globSync, mkdirSync, readFileSync, statSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { connectMembers } from '../../src/cluster/client/remote/connect-members.ts'
import type { KeyspaceDistribution } from '../../src/cluster/node/replication/quorum/inspection.ts'
import { bytesCodec, open } from '../../src/entries/index.ts'
import { ProcessCluster } from '../../src/proof/clusters/processes/process-cluster.ts'
import { pause, WaitAborted, waitFor } from '../../src/proof/clusters/wait-for.ts'
import { built } from '../load/built.ts'
import { cpuTimeMs } from '../measurement/cpu-time.ts'
import { peakResidentBytes } from '../measurement/memory.ts'
import { figuresTable } from '../report/figures-table.ts'
import { formatNumber } from '../report/table.ts'
import { CannotRun, type Report, type Settings } from './benchmark.ts'
import { keyAt, type Reader, readCosts, requireRedis, startRedis } from './read-costs.ts'

export const FEATURE_KEYS = { quick: 20_000, normal: 1_000_000, full: 1_000_000 } as const
const NODES = 5
const KEYSPACE = 'features'
const QUORUMS = { copies: 3, write: 1, read: 1 } as const
const CALL = { timeoutMs: 60_000 } as const
const PHASE_TIMEOUT_MS = 900_000
/** The counters include the child processes that have ended. */
const IO_COUNTERS = '/proc/self/io'

export interface FeatureStoreData {
  /** The CPU time of all server processes. `replicated` includes `imported`. */
  readonly microsecondsPerKey: Readonly<
    Record<'raft' | 'imported' | 'replicated' | 'addNode' | 'getMany' | 'redis', number>
  >
  /** The largest peak RSS of a node, from its start until the sixth node has its share. */
  readonly peakMB: number
  /** What the restore of five nodes writes, and the size of their tables. */
  readonly writtenMB: number
  readonly tablesMB: number
}

/**
 * Follows one leaderless keyspace through an import, a sixth node, a backup and a restore. The reads go to the restored
 * cluster, whose nodes have every row in their table files and none among their recent writes.
 */
export async function featureStore(settings: Settings): Promise<Report<FeatureStoreData>> {
  if (!existsSync(IO_COUNTERS)) throw new CannotRun(`${IO_COUNTERS} was not found: run this on Linux`)
  requireRedis()
  const { directory, mode } = settings
  await using cleanup = new AsyncDisposableStack()
  mkdirSync(directory, { recursive: true })
  cleanup.defer(() => rm(directory, { recursive: true }))
  const [file, backup] = [join(directory, 'features.jsonl'), join(directory, 'features.dure')]
  for (let first = 0; first < FEATURE_KEYS[mode]; first += 1_000)
    appendFileSync(file, Array.from({ length: 1_000 }, (_, i) => `${featureAt(first + i)}\n`).join(''))

  const raft = await importThroughRaft(file, settings)
  const { peakMB, ...leaderless } = await importAndGrow({ file, backup }, settings)
  const { clusterId, ...sizes } = await restore(backup, settings)
  const reads = await readRestored(clusterId, settings)
  const data = { microsecondsPerKey: { raft, ...leaderless, ...reads }, peakMB, ...sizes }
  return { benchmark: 'feature-store', data, text: format(data) }
}

/** About 200 bytes of JSON. */
const featureAt = (index: number): string =>
  JSON.stringify({
    id: keyAt(index),
    vector: Array.from({ length: 24 }, (_, k) => ((index * 31 + k * 977) % 9_973) / 1e4),
  })

async function importThroughRaft(file: string, settings: Settings): Promise<number> {
  await using cluster = await startNodes('raft', settings)
  // The keyspace stays empty. It gives both clusters the same background work.
  await createKeyspace(cluster)
  return await costOf('import through Raft', cluster, settings, () => importInto('default', cluster, file))
}

async function importAndGrow({ file, backup }: Record<'file' | 'backup', string>, settings: Settings) {
  const keys = FEATURE_KEYS[settings.mode]
  await using cluster = await startNodes('leaderless', settings)
  await createKeyspace(cluster)
  const imported = await costOf('import', cluster, settings, () => importInto(KEYSPACE, cluster, file))
  const rest = await costOf('remaining replicas', cluster, settings, () => balanced(cluster, keys))
  const addNode = await costOf('sixth node', cluster, settings, async () => {
    await using members = await connectMembers({ addresses: cluster.addresses })
    const member = await cluster.prepareNode()
    await members.add(member, CALL)
    await cluster.start(member.node)
    await members.promote(member.node, CALL)
    await balanced(cluster, keys)
  })
  const peakMB = peakMBOf(cluster)
  await command('backup', backup, '--http', cluster.httpAddresses.join())
  return { imported, replicated: imported + rest, addNode, peakMB }
}

async function restore(backup: string, { directory, progress }: Settings) {
  const into = join(directory, 'restored')
  const beforeBytes = writtenBytes()
  const output = await command('restore', backup, '--into', into, '--nodes', `${NODES}`, '--json')
  const writtenMB = (writtenBytes() - beforeBytes) / 1e6
  const tables = globSync('node-*/tables/*', { cwd: into })
  const tablesMB = tables.reduce((sum, path) => sum + statSync(join(into, path)).size, 0) / 1e6
  progress(`restore: ${formatNumber(writtenMB)} MB written for tables of ${formatNumber(tablesMB)} MB`)
  return { clusterId: (JSON.parse(output) as { cluster_id: string }).cluster_id, writtenMB, tablesMB }
}

async function readRestored(clusterId: string, settings: Settings) {
  await using cleanup = new AsyncDisposableStack()
  const rows = { count: FEATURE_KEYS[settings.mode], valueAt: featureAt }
  const cluster = cleanup.use(await startNodes('restored', settings, clusterId))
  const redis = await startRedis(join(settings.directory, 'redis'), rows, cleanup)
  await balanced(cluster, rows.count)
  const dure = cleanup.use(await open({ connect: cluster.addresses }))
  const features = dure.keyspace(KEYSPACE, { codec: bytesCodec })
  const getMany: Reader = {
    pids: pidsOf(cluster),
    read: async (keys) => (await features.getMany(keys, CALL)).map(({ value }) => value?.length),
  }
  const costs = await readCosts({ getMany, redis }, rows, settings)
  return { getMany: costs.getMany.microsecondsPerKey, redis: costs.redis.microsecondsPerKey }
}

const startNodes = (name: string, { directory }: Settings, clusterId = 'bench'): Promise<ProcessCluster> =>
  ProcessCluster.start({
    nodeCount: NODES,
    clusterId,
    directory: join(directory, name),
    program: built('cli/node-main.cjs'),
    allowFaults: false,
    args: ['--log-level', 'warn'],
  })

async function createKeyspace({ addresses }: ProcessCluster): Promise<void> {
  await using dure = await open({ connect: addresses })
  await dure.createKeyspace(KEYSPACE, QUORUMS, CALL)
}

const importInto = (keyspace: string, { addresses }: ProcessCluster, file: string): Promise<string> =>
  command('import', file, '--key', '{id}', '--keyspace', keyspace, '--connect', addresses.join())

const command = async (...args: readonly string[]): Promise<string> =>
  (
    await promisify(execFile)(process.execPath, [built('cli/main.cjs'), ...args], {
      timeout: PHASE_TIMEOUT_MS,
    })
  ).stdout

/** Waits until each node has about its share of the replicas, and no surplus replica is left. */
async function balanced(cluster: ProcessCluster, keys: number): Promise<void> {
  await using members = await connectMembers({ addresses: cluster.addresses })
  const replicas = QUORUMS.copies * keys
  const request = { action: 'distribution', name: KEYSPACE, key: '', changes: '' } as const
  await waitFor('each node to have its share', PHASE_TIMEOUT_MS, async () => {
    await pause(1_000)
    const share = replicas / pidsOf(cluster).length
    const { nodes, away } = await members.keyspace<KeyspaceDistribution>(request, CALL.timeoutMs)
    const counts = nodes.map((node) => node.keys)
    const isComplete = counts.length === cluster.nodes.length && counts.reduce((a, b) => a + b) === replicas
    if (isComplete && Math.min(...counts) > 0.9 * share) return true
    throw new Error(`the nodes have ${counts.join(', ')} keys, and ${away.length} do not respond`)
  })
}

/** The nodes' CPU time during `run`, in microseconds for each key. A node that `run` adds counts from its start. */
async function costOf(
  phase: string,
  cluster: ProcessCluster,
  { mode, progress }: Settings,
  run: () => Promise<unknown>,
): Promise<number> {
  const [startMs, startCpuMs] = [performance.now(), cpuTimeMs(pidsOf(cluster))!]
  await run()
  const cost = (1_000 * (cpuTimeMs(pidsOf(cluster))! - startCpuMs)) / FEATURE_KEYS[mode]
  const seconds = Math.round((performance.now() - startMs) / 1_000)
  progress(
    `${phase}: ${seconds} s, ${formatNumber(cost)} µs per key, peak ${formatNumber(peakMBOf(cluster))} MB`,
  )
  return cost
}

function pidsOf(cluster: ProcessCluster): number[] {
  return cluster.nodes.map((node) => {
    const pid = cluster.pidOf(node)
    if (pid === null) throw new WaitAborted(`node ${node} has exited; the nodes wrote:\n${cluster.logs()}`)
    return pid
  })
}

const peakMBOf = (cluster: ProcessCluster): number =>
  Math.max(...pidsOf(cluster).map((pid) => peakResidentBytes(pid)!)) / 1e6

/** Counts the bytes of write calls, which do not depend on the file system. */
const writtenBytes = (): number => Number(/^wchar: (\d+)$/m.exec(readFileSync(IO_COUNTERS, 'latin1'))![1])

const format = ({ microsecondsPerKey: costs, peakMB, writtenMB, tablesMB }: FeatureStoreData): string =>
  [
    figuresTable('load', 'server µs per key', {
      'import through Raft': costs.raft,
      'leaderless import': costs.imported,
      'the same, until all replicas have it': costs.replicated,
      'add a sixth node': costs.addNode,
      'getMany from disk': costs.getMany,
      'Redis MGET': costs.redis,
    }),
    figuresTable('size', 'MB', {
      "a node's peak RSS": peakMB,
      'written by a restore': writtenMB,
      'the restored tables': tablesMB,
    }),
  ].join('\n\n')
