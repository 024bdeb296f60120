import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { Keyspace } from '../../src/blocks/keyspace/keyspace.ts'
import { listLinks } from '../../src/blocks/link/inspect.ts'
import { runInProcess } from '../../src/cli/testing/run-in-process.ts'
import { ProcessCluster } from '../../src/proof/clusters/processes/process-cluster.ts'
import { pause, waitFor } from '../../src/proof/clusters/wait-for.ts'
import { startDelayingProxy } from '../load/delaying-proxy.ts'
import { cpuTimeMs } from '../measurement/cpu-time.ts'
import { formatNumber, formatTable } from '../report/table.ts'
import type { Report, Settings } from './benchmark.ts'

const KEYSPACE = 'catalogue'
const ROUND_TRIP_MS = 70
const WRITERS = 8
const COMMIT_KEYS = 100
const CALL = { timeoutMs: 60_000 } as const
const WAIT_MS_MAX = 30 * 60_000
const POLL_MS = 200
/** Longer than a link needs to notice a pause, or to store its position. */
const SETTLE_MS = 10_000
const SIZES = {
  quick: { syncKeys: 50_000, restartKeys: 3_000, restarts: 1 },
  normal: { syncKeys: 1_000_000, restartKeys: 30_000, restarts: 3 },
  full: { syncKeys: 1_000_000, restartKeys: 30_000, restarts: 10 },
} as const

interface Step {
  readonly step: string
  readonly keys: number
  readonly seconds: number
  /** Between the clusters, in both directions. */
  readonly bytes: number
  /** Of both nodes. Undefined if the operating system does not report it. */
  readonly cpuSeconds: number | undefined
}

type Region = Awaited<ReturnType<typeof startRegion>>
type Regions = readonly [eu: Region, us: Region]

/** Measures how long a link between two distant clusters takes to catch up. */
export async function links(settings: Settings): Promise<Report<readonly Step[]>> {
  const data = [...(await withRegions(settings, measureScans)), await withRegions(settings, measureRestarts)]
  return { benchmark: 'links', data, text: format(data) }
}

async function measureScans(regions: Regions, { mode, progress }: Settings): Promise<Step[]> {
  const [eu, us] = regions
  const keys = SIZES[mode].syncKeys
  progress(`storing ${formatNumber(keys)} keys`)
  await fill(eu, keys)
  const compareAll = async (step: string): Promise<Step> => {
    await link('create', regions)
    return measure(regions, { step, keys }, () => caughtUp(regions, keys))
  }
  progress('first sync')
  const first = await compareAll('first sync')
  let arrived = 0
  for await (const _ of us.items.list(CALL)) arrived++
  if (arrived !== keys) throw new Error(`the link reported no lag after ${arrived} of ${keys} keys`)
  if (first.bytes < keys) throw new Error(`the link avoided the proxies, which carried ${first.bytes} bytes`)

  progress('rescan')
  await link('remove', regions)
  await pause(SETTLE_MS)
  const rescan = await compareAll('rescan of all keys, by a new link')

  progress('pause')
  await link('pause', regions)
  await pause(SETTLE_MS)
  await eu.items.put('missed', 1, CALL)
  await turnFeedOver(eu)
  const resumed = await measure(
    regions,
    { step: 'rescan after a pause that outlasts the feed', keys },
    async () => {
      await link('resume', regions)
      await arrival(us, 'missed')
    },
  )
  return [first, rescan, resumed]
}

/** Returns the slowest round. Each follows more writes to another keyspace than the change feed retains. */
async function measureRestarts(regions: Regions, { mode, progress }: Settings): Promise<Step> {
  const [eu, us] = regions
  const { restartKeys: keys, restarts } = SIZES[mode]
  await fill(eu, keys)
  await link('create', regions)
  await caughtUp(regions, keys)
  const rounds: Step[] = []
  for (let round = 1; round <= restarts; round++) {
    progress(`restart ${round} of ${restarts}`)
    await turnFeedOver(eu)
    await pause(SETTLE_MS)
    await eu.cluster.stop(1)
    await eu.cluster.start(1)
    await eu.items.put(`new-${round}`, 1, CALL)
    const step = 'a write just after a leader restart'
    rounds.push(await measure(regions, { step, keys }, () => arrival(us, `new-${round}`)))
  }
  return rounds.toSorted((a, b) => b.seconds - a.seconds)[0]!
}

async function withRegions<Result>(
  settings: Settings,
  run: (regions: Regions, settings: Settings) => Promise<Result>,
): Promise<Result> {
  await using cleanup = new AsyncDisposableStack()
  const regions = [
    await startRegion('eu', settings, cleanup),
    await startRegion('us', settings, cleanup),
  ] as const
  return await run(regions, settings)
}

/** A region has one node, so that the replicas of two clusters do not compete for the cores of one machine. */
async function startRegion(name: string, settings: Settings, cleanup: AsyncDisposableStack) {
  const directory = join(settings.directory, `links-${name}`)
  cleanup.defer(() => rmSync(directory, { recursive: true, force: true }))
  const args = ['--log-level', 'warn']
  const cluster = cleanup.use(
    await ProcessCluster.prepare({ nodeCount: 1, clusterId: name, directory, allowFaults: false, args }),
  )
  const proxy = cleanup.use(await startDelayingProxy(cluster.addresses[0]!, ROUND_TRIP_MS))
  // Clients move to the address that a node announces, so that must be the proxy's. Only a pinned client avoids it.
  args.push('--members', `1=${proxy.address}`, '--listen', cluster.addresses[0]!)
  await cluster.start(1)
  await cluster.leader()
  const store = cleanup.use(await cluster.connect(1))
  return { name, cluster, proxy, store, items: new Keyspace(store, KEYSPACE) }
}

async function link(action: string, regions: Regions): Promise<void> {
  const pair = regions.map(({ name, proxy }) => `${name}=${proxy.address}`)
  const { code, stderr } = await runInProcess(['link', action, ...pair, '--keyspace', KEYSPACE], {
    // The command connects without the delay, which is only between the clusters.
    connect: ({ addresses }) =>
      regions.find(({ proxy }) => addresses.includes(proxy.address))!.cluster.connect(1),
  })
  if (code !== 0) throw new Error(`dure link ${action} failed: ${stderr}`)
}

async function fill({ items }: Region, keys: number): Promise<void> {
  let next = 0
  const write = async (): Promise<void> => {
    while (next < keys) {
      const operations = Array.from({ length: Math.min(COMMIT_KEYS, keys - next) }, () => {
        const price = next++
        return { kind: 'put', key: `item-${price}`, value: { price } } as const
      })
      await items.commit({ operations }, CALL)
    }
  }
  await Promise.all(Array.from({ length: WRITERS }, write))
}

async function turnFeedOver({ store }: Region): Promise<void> {
  for (let i = 0; i < 70; i++) await new Keyspace(store, 'documents').put('draft', 'x'.repeat(500_000), CALL)
}

/** Waits until `eu` has compared all keys, and both clusters have since reported no lag. */
async function caughtUp([eu, us]: Regions, keys: number): Promise<void> {
  const startMs = Date.now()
  const isDone = async ({ store }: Region, copiedMin: number): Promise<boolean> => {
    const state = (await listLinks(store, CALL))[0]?.state
    if (state === undefined || state.notedMs < startMs) return false
    return state.copied >= copiedMin && state.waitingSinceMs === undefined
  }
  await waitFor('the link to catch up', WAIT_MS_MAX, async () => {
    await pause(POLL_MS)
    return ((await isDone(eu, keys)) && (await isDone(us, 0))) || undefined
  })
}

const arrival = ({ items }: Region, key: string): Promise<unknown> =>
  waitFor(`the key ${key}`, WAIT_MS_MAX, async () => (await items.get(key)).exists || undefined)

async function measure(
  regions: Regions,
  names: Pick<Step, 'step' | 'keys'>,
  run: () => Promise<unknown>,
): Promise<Step> {
  const sample = () => ({
    atMs: performance.now(),
    bytes: regions.reduce((sum, { proxy }) => sum + proxy.bytes, 0),
    cpuMs: cpuTimeMs(regions.map(({ cluster }) => cluster.pidOf(1)!)),
  })
  const before = sample()
  await run()
  const { atMs, bytes, cpuMs } = sample()
  const cpuSeconds =
    cpuMs === undefined || before.cpuMs === undefined ? undefined : (cpuMs - before.cpuMs) / 1_000
  return { ...names, seconds: (atMs - before.atMs) / 1_000, bytes: bytes - before.bytes, cpuSeconds }
}

const format = (steps: readonly Step[]): string =>
  formatTable(
    [
      { title: `at a round trip of ${ROUND_TRIP_MS} ms`, align: 'left' },
      ...['keys', 'seconds', 'MB sent', 'CPU seconds'].map((title) => ({ title, align: 'right' }) as const),
    ],
    steps.map(({ step, keys, seconds, bytes, cpuSeconds }) => [
      step,
      ...[keys, seconds, bytes / 1e6].map(formatNumber),
      cpuSeconds === undefined ? '' : formatNumber(cpuSeconds),
    ]),
  )
