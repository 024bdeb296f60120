import { rmSync } from 'node:fs'
import { join } from 'node:path'
import type { Dure } from '../../src/app/dure.ts'
import { open } from '../../src/app/open.ts'
import { connectMembers } from '../../src/cluster/client/remote/connect-members.ts'
import { ProcessCluster } from '../../src/proof/clusters/processes/process-cluster.ts'
import { waitFor } from '../../src/proof/clusters/wait-for.ts'
import { built } from '../load/built.ts'
import { startThrottlingProxy } from '../load/throttling-proxy.ts'
import { anonymousBytes } from '../measurement/memory.ts'
import { formatNumber, formatTable } from '../report/table.ts'
import type { Report, Settings } from './benchmark.ts'

const MIB = 1 << 20
const CALL = { timeoutMs: 60_000 } as const
const SAMPLE_MS = 20
/** A slow path stands in for a store of many gigabytes: the snapshot outlasts the writes. */
const PATH_BYTES_PER_SECOND = 0.4 * MIB
const TENANTS = 20
const SIZES = {
  quick: { checkpointBytes: 5 * MIB, rounds: 8 },
  normal: { checkpointBytes: 100 * MIB, rounds: 160 },
  full: { checkpointBytes: 400 * MIB, rounds: 1_600 },
} as const

export interface NodeMemory {
  readonly load: string
  readonly peakBytes: number
  /** The peak of the load that it is compared with. */
  readonly baselinePeakBytes: number
}

/** Measures the peak memory of a node while a replica is rebuilt, and with many primary keyspaces. */
export async function nodeMemory(settings: Settings): Promise<Report<readonly NodeMemory[]>> {
  if (anonymousBytes(process.pid) === undefined)
    throw new Error(
      'node-memory reads the memory of processes from /proc, which this system lacks: run it on Linux',
    )
  const data = [
    {
      load: 'a leader that rebuilds a replica, against the same writes alone',
      baselinePeakBytes: await storeCheckpoints(settings, 'alone'),
      peakBytes: await storeCheckpoints(settings, 'rebuilding'),
    },
    {
      load: `${TENANTS} primary keyspaces, against ${TENANTS} partitions`,
      baselinePeakBytes: await overwriteTenants(settings, 'partitions'),
      peakBytes: await overwriteTenants(settings, 'primaries'),
    },
  ]
  return { benchmark: 'node-memory', data, text: format(data) }
}

async function storeCheckpoints(settings: Settings, mode: 'alone' | 'rebuilding'): Promise<number> {
  await using cleanup = new AsyncDisposableStack()
  const args: string[] = []
  const { cluster, dure } = await startNode(settings, mode, cleanup, args)
  const checkpoint = new Uint8Array(SIZES[settings.mode].checkpointBytes)
  const store = async (count: number): Promise<void> => {
    const blobs = dure.blobs('checkpoints', { graceMs: 0 })
    for (let i = 0; i < count; i++) await blobs.put('latest', checkpoint, { concurrency: 16 })
  }
  await store(3)
  if (mode === 'rebuilding') {
    const { node, peerAddress } = await cluster.prepareNode()
    const proxy = cleanup.use(await startThrottlingProxy(peerAddress, PATH_BYTES_PER_SECOND))
    const members = await connectMembers({ addresses: cluster.addresses.slice(0, 1) })
    await members.add({ node, peerAddress: proxy.address }, CALL).finally(() => members.close())
    args.push('--members', `1=${cluster.addresses[0]},${node}=${proxy.address}`, '--listen', peerAddress)
    await cluster.start(node)
    await waitFor('the snapshot to begin', CALL.timeoutMs, async () => proxy.bytes > MIB || undefined)
  }
  return await peakDuring(cluster, store(8))
}

async function overwriteTenants(settings: Settings, mode: 'partitions' | 'primaries'): Promise<number> {
  await using cleanup = new AsyncDisposableStack()
  const { cluster, dure } = await startNode(settings, mode, cleanup)
  const tenants = Array.from({ length: TENANTS }, (_, i) => `tenant-${10 + i}`)
  if (mode === 'partitions')
    await dure.createKeyspace('tenants', { split: 'range', at: tenants.slice(1) }, CALL)
  else
    await Promise.all(
      tenants.map((tenant) => dure.createKeyspace(tenant, { copy: 'primary', copies: 1 }, CALL)),
    )
  const value = 'x'.repeat(250_000)
  const put = (tenant: string, report: number): Promise<unknown> =>
    dure.keyspace(mode === 'partitions' ? 'tenants' : tenant).put(`${tenant}/report-${report}`, value, CALL)
  const overwrite = async (): Promise<void> => {
    for (let round = 0; round < SIZES[settings.mode].rounds; round++)
      await Promise.all(tenants.map((tenant) => put(tenant, round % 4)))
  }
  return await peakDuring(cluster, overwrite())
}

/** Starts a cluster of one node. A node that is started later also gets what was added to `args` meanwhile. */
async function startNode(
  settings: Settings,
  name: string,
  cleanup: AsyncDisposableStack,
  args: readonly string[] = [],
): Promise<{ readonly cluster: ProcessCluster; readonly dure: Dure }> {
  settings.progress(name)
  const directory = join(settings.directory, `node-memory-${name}`)
  cleanup.defer(() => rmSync(directory, { recursive: true, force: true }))
  const cluster = cleanup.use(
    await ProcessCluster.start({
      nodeCount: 1,
      directory,
      allowFaults: false,
      args,
      program: built('cli/node-main.cjs'),
    }),
  )
  return { cluster, dure: cleanup.use(await open({ connect: cluster.addresses })) }
}

async function peakDuring(cluster: ProcessCluster, work: Promise<void>): Promise<number> {
  const pid = cluster.pidOf(1)!
  let peakBytes = 0
  const sample = (): void => {
    peakBytes = Math.max(peakBytes, anonymousBytes(pid) ?? 0)
  }
  const timer = setInterval(sample, SAMPLE_MS)
  await work.finally(() => clearInterval(timer))
  sample()
  return peakBytes
}

const format = (rows: readonly NodeMemory[]): string =>
  formatTable(
    [
      { title: 'load', align: 'left' },
      ...['peak MiB', 'compared with', 'ratio'].map((title) => ({ title, align: 'right' }) as const),
    ],
    rows.map(({ load, peakBytes, baselinePeakBytes }) => [
      load,
      ...[peakBytes / MIB, baselinePeakBytes / MIB, peakBytes / baselinePeakBytes].map(formatNumber),
    ]),
  )
