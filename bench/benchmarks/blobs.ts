import { fork } from 'node:child_process'
import { createHash } from 'node:crypto'
import { on } from 'node:events'
import { createReadStream, createWriteStream } from 'node:fs'
import { mkdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { setTimeout as sleep } from 'node:timers/promises'
import { open, type Queue } from '../../src/entries/index.ts'
import { ProcessCluster } from '../../src/proof/clusters/processes/process-cluster.ts'
import { openAt } from '../contenders/dure/open-at.ts'
import { startPostgres } from '../contenders/postgres/start-postgres.ts'
import { blobSource, MB } from '../load/blob-source.ts'
import { Histogram } from '../measurement/histogram.ts'
import { median } from '../measurement/median.ts'
import { formatNumber } from '../report/table.ts'
import { CannotRun, type Settings } from './benchmark.ts'

export const BLOB_LOADS = {
  quick: { smallMB: 20, largeMB: 200, fileMB: 50, rounds: 1, seconds: 2 },
  normal: { smallMB: 200, largeMB: 2_000, fileMB: 1_000, rounds: 3, seconds: 5 },
  full: { smallMB: 200, largeMB: 2_000, fileMB: 1_000, rounds: 7, seconds: 10 },
} as const
const ADD_INTERVAL_MS = 5
/** Bounds the upload that runs until the measurement stops it. */
const UPLOAD_MB_MAX = 10_000

type Pair = { readonly dure: number; readonly other: number }

/** The peak memory in MB of a client that uploads and downloads a large blob, and of one with a small blob. */
export async function blobMemory(settings: Settings): Promise<Pair> {
  if (process.platform !== 'linux') throw new CannotRun('peak memory is read from /proc: run this on Linux')
  await using cleanup = new AsyncDisposableStack()
  const address = await startCluster(settings, cleanup)
  const { smallMB, largeMB } = BLOB_LOADS[settings.mode]
  const other = await startClient('memory', address, smallMB, cleanup).next()
  return { other, dure: await startClient('memory', address, largeMB, cleanup).next() }
}

/** MB per second from a file into a new data directory, and into a synced and hashed copy. */
export async function blobWrites(settings: Settings): Promise<Pair> {
  const { fileMB } = BLOB_LOADS[settings.mode]
  const [source, target] = [join(settings.directory, 'source'), join(settings.directory, 'target')]
  await mkdir(settings.directory, { recursive: true })
  await pipeline(blobSource(fileMB), createWriteStream(source, { flush: true }))
  const read = () => createReadStream(source, { highWaterMark: 1 << 20 })
  const rateSince = (startMs: number): number => (1_000 * fileMB) / (performance.now() - startMs)
  return medianOfRounds(settings, async () => {
    await using cleanup = new AsyncDisposableStack()
    cleanup.defer(() => rm(target, { recursive: true }))
    const dure = cleanup.use(await open({ directory: join(target, 'store') }))
    const hash = createHash('sha256')
    const copyStartMs = performance.now()
    const hashed = read().on('data', (chunk) => hash.update(chunk))
    await pipeline(hashed, createWriteStream(join(target, 'copy'), { flush: true, highWaterMark: 4 * MB }))
    const other = rateSince(copyStartMs)
    const putStartMs = performance.now()
    await dure.blobs('bench').put('blob', read(), { sha256: hash.digest('hex') })
    return { dure: rateSince(putStartMs), other }
  })
}

/** The p99 of `queue.add` in milliseconds while another process uploads, and without an upload. */
export async function addsDuringUpload(
  store: 'cluster' | 'postgres',
  settings: Settings,
): Promise<Pair & { readonly uploadRate: number }> {
  await using cleanup = new AsyncDisposableStack()
  const address =
    store === 'cluster' ? await startCluster(settings, cleanup) : cleanup.use(await startPostgres()).urls[0]!
  const queue = cleanup.use(await openAt(address)).queue<number>('bench')
  const seconds = settings.seconds ?? BLOB_LOADS[settings.mode].seconds
  const rates: number[] = []
  const latencies = await medianOfRounds(settings, async () => {
    // Warms up, and lets the store finish the previous round's work, which would raise the idle figure.
    await p99OfAdds(queue, seconds)
    const other = await p99OfAdds(queue, seconds)
    const uploader = startClient('upload', address, UPLOAD_MB_MAX, cleanup)
    await uploader.next()
    const dure = await p99OfAdds(queue, seconds)
    uploader.stop()
    rates.push(await uploader.next())
    return { dure, other }
  })
  return { ...latencies, uploadRate: median(rates) }
}

/** Adds jobs at a fixed rate, so that a stall counts for every call that it delays. */
async function p99OfAdds(queue: Queue<number>, seconds: number): Promise<number> {
  const histogram = new Histogram()
  const adds = Array.from({ length: (1_000 * seconds) / ADD_INTERVAL_MS }, async (_, i) => {
    await sleep(i * ADD_INTERVAL_MS)
    const startMs = performance.now()
    await queue.add(i, { timeoutMs: 30_000 })
    histogram.record(performance.now() - startMs)
  })
  await Promise.all(adds)
  return histogram.percentile(99)
}

async function medianOfRounds(settings: Settings, measure: () => Promise<Pair>): Promise<Pair> {
  const pairs: Pair[] = []
  while (pairs.length < (settings.rounds ?? BLOB_LOADS[settings.mode].rounds)) {
    const pair = await measure()
    pairs.push(pair)
    settings.progress(`round ${pairs.length}: ${formatNumber(pair.dure)} against ${formatNumber(pair.other)}`)
  }
  return { dure: median(pairs.map(({ dure }) => dure)), other: median(pairs.map(({ other }) => other)) }
}

async function startCluster({ directory }: Settings, cleanup: AsyncDisposableStack): Promise<string> {
  const cluster = await ProcessCluster.start({
    nodeCount: 3,
    clusterId: 'bench',
    directory,
    args: ['--log-level', 'warn'],
  })
  cleanup.defer(() => rm(directory, { recursive: true }))
  cleanup.defer(async () => void (await Promise.all(cluster.nodes.map((node) => cluster.stop(node)))))
  return cluster.addresses.join()
}

/** `next` returns the client's next report. An uploader reports its start, and after `stop` its MB per second. */
function startClient(
  task: 'memory' | 'upload',
  address: string,
  sizeMB: number,
  cleanup: AsyncDisposableStack,
): { next(): Promise<number>; stop(): void } {
  const child = cleanup.use(
    fork(new URL('../load/blob-client.ts', import.meta.url), [task, address, String(sizeMB)]),
  )
  const reports = on(child, 'message', { close: ['close'] })
  return {
    stop: () => child.send('stop'),
    async next() {
      const { done, value } = await reports.next()
      if (done) throw new Error(`the blob client ended early (${child.signalCode ?? child.exitCode})`)
      return value[0]
    },
  }
}
