import { join } from 'node:path'
import { readLayout } from '../../src/cluster/client/partitions/layout.ts'
import { type Dure, open } from '../../src/entries/index.ts'
import { pause } from '../../src/proof/clusters/wait-for.ts'
import { DureContender } from '../contenders/dure/dure-contender.ts'
import { KeyspaceClient } from '../contenders/dure/keyspace-client.ts'
import { runClosedLoop } from '../load/closed-loop.ts'
import type { Load, LoadResult, LoadRunner } from '../load/load.ts'
import { LoadGenerator } from '../load/load-generator.ts'
import { cpuTimeMs } from '../measurement/cpu-time.ts'
import { median } from '../measurement/median.ts'
import { formatNumber, formatTable } from '../report/table.ts'
import type { Report, Settings } from './benchmark.ts'

const PARTITIONS = 64
const KEYS = 100_000
const KEYSPACE = 'keys'
const IDLE_MS = 2_000
/** Before each round of either side, so that the other side's flushes end and its partitions become idle. */
const PAUSE_MS = 1_000
const ROUND_WARM_UP_MS = 1_000
/** Always measured: at this concurrency, both sides are limited by the machine instead of by the number of callers. */
export const FULL_LOAD = 4_000

export interface Pair {
  readonly value: number
  /** The baseline without partitions. */
  readonly beside: number
}

export interface Figure extends Pair {
  readonly what: string
  /** For a rate, the rounds of which `value` and `beside` are the medians. */
  readonly rounds?: readonly Pair[]
}

type Put = (key: Uint8Array, value: Uint8Array) => Promise<unknown>
type Nodes = { readonly dure: Dure; readonly cluster: DureContender }
type PartialLoad = Partial<Load> & Pick<Load, 'inFlight' | 'measureMs'>

/**
 * Measures the cost of partitions on three nodes: writes, cross-partition transactions, idle CPU, and the pause of a
 * split.
 */
export async function partitions(settings: Settings): Promise<Report> {
  const figures = [
    ...(await partitionedWrites(settings)),
    ...(await onNewNodes(settings, 'transfers', transfers)),
    ...(await onNewNodes(settings, 'splits', splits)),
  ]
  const text = formatTable(
    [
      { title: 'what', align: 'left' },
      { title: 'measured', align: 'right' },
      { title: 'in one group, or before', align: 'right' },
      { title: 'ratio', align: 'right' },
      { title: 'lowest', align: 'right' },
      { title: 'highest', align: 'right' },
      { title: 'each round', align: 'left' },
    ],
    figures.map(({ what, value, beside, rounds }) => {
      const ratios = rounds?.map((round) => round.value / round.beside)
      const spread = ratios && [
        times(Math.min(...ratios)),
        times(Math.max(...ratios)),
        ratios.map((ratio) => ratio.toFixed(2)).join(' '),
      ]
      return [
        what,
        formatNumber(value),
        formatNumber(beside),
        times(value / beside),
        ...(spread ?? ['', '', '']),
      ]
    }),
  )
  return { benchmark: 'partitions', data: figures, text }
}

const times = (ratio: number): string => `${formatNumber(ratio)} ×`

async function onNewNodes(
  settings: Settings,
  name: string,
  measure: (nodes: Nodes, settings: Settings) => Promise<Figure[]>,
): Promise<Figure[]> {
  settings.progress(`partitions: ${name}`)
  const cluster = new DureContender({ directory: join(settings.directory, name) })
  await cluster.start()
  try {
    await using dure = await open({ connect: cluster.target.addresses })
    return await measure({ dure, cluster }, settings)
  } finally {
    await cluster.stop()
  }
}

/**
 * Compares writes to 64 partitions with writes to one group. Returns a figure for each of `settings.inFlight`, then for
 * `FULL_LOAD` unless it is among them, then for the idle CPU time.
 */
export function partitionedWrites(settings: Settings): Promise<Figure[]> {
  return onNewNodes(settings, 'writes', (many) =>
    onNewNodes(settings, 'one-group', (one) => writes(many, one, settings)),
  )
}

/** Each side has its own nodes and its own client process, so that neither shares compiled code or a heap with the other. */
async function writes(many: Nodes, one: Nodes, settings: Settings): Promise<Figure[]> {
  await many.dure.createKeyspace(KEYSPACE, { split: 'ring', partitions: PARTITIONS })
  await using partitioned = await LoadGenerator.startOnKeyspace(many.cluster, KEYSPACE)
  await using single = await LoadGenerator.startOnKeyspace(one.cluster, KEYSPACE)
  const sides = [partitioned, single] as const
  const figures: Figure[] = []
  await warmUp(sides, 256, settings)
  for (const inFlight of new Set([...settings.inFlight, FULL_LOAD])) {
    const what = `writes/s in ${PARTITIONS} partitions, ${formatNumber(inFlight)} in flight`
    figures.push(await inTurns(what, sides, inFlight, settings))
  }
  // Waits until the partitions are idle and the last flushes have finished.
  await pause(2 * IDLE_MS)
  const [value, beside] = await Promise.all([idleMsPerSecond(many), idleMsPerSecond(one)])
  return [...figures, { what: 'CPU ms/s of all nodes, idle afterwards', value, beside }]
}

async function idleMsPerSecond({ cluster: { pids } }: Nodes): Promise<number> {
  const beforeMs = cpuTimeMs(pids) ?? Number.NaN
  await pause(IDLE_MS)
  return (((cpuTimeMs(pids) ?? Number.NaN) - beforeMs) * 1_000) / IDLE_MS
}

async function transfers({ dure }: Nodes, settings: Settings): Promise<Figure[]> {
  await dure.createKeyspace('accounts', { split: 'range', at: ['m'] })
  const accounts = dure.keyspace<number>('accounts')
  const count = 1_000
  for (const side of 'abz')
    await Promise.all(Array.from({ length: count }, (_, i) => accounts.put(`${side}${i}`, 0)))
  let next = 0
  const transferTo = (side: string) => () => {
    const i = next++ % count
    return dure.transact(async (tx) => {
      const [from, to] = await tx.get(accounts, [`a${i}`, `${side}${i}`])
      tx.put(accounts, `a${i}`, from!.value! - 1)
      tx.put(accounts, `${side}${i}`, to!.value! + 1)
    })
  }
  const sides = [inThisProcess(transferTo('z')), inThisProcess(transferTo('b'))] as const
  await warmUp(sides, 64, settings)
  return [await inTurns('transfers/s between two partitions, 64 in flight', sides, 64, settings)]
}

async function splits({ dure }: Nodes, { mode }: Settings): Promise<Figure[]> {
  const figures: Figure[] = []
  for (const keys of mode === 'quick' ? [20_000] : [20_000, 200_000]) {
    const name = `keys-${keys}`
    await dure.createKeyspace(name, { split: 'ring', partitions: 1 })
    const client = new KeyspaceClient(dure, name)
    const put: Put = (key, value) => client.put(key, value)
    await run(inThisProcess(put), {
      operation: 'fill',
      keys,
      inFlight: 512,
      measureMs: Number.POSITIVE_INFINITY,
    })
    const load = { keys, inFlight: 16, measureMs: 1_000 }
    const beside = (await run(inThisProcess(put), load)).maximumMs
    const partition = (await readLayout(dure.store)).lastId
    // The closed loop omits calls that are in flight at its end, and those may be the longest.
    let value = 0
    const timed = inThisProcess(async (...row) => {
      const beganMs = performance.now()
      await put(...row)
      value = Math.max(value, performance.now() - beganMs)
    })
    const isPlanned = async () => (await readLayout(dure.store)).stored.get(name)!.planned !== undefined
    await Promise.all([run(timed, load), dure.splitKeyspace(name, { partition })])
    // The load continues during each poll, and for two rounds after the new partitions have taken over.
    for (let left = 2; left > 0;) if (!(await Promise.all([isPlanned(), run(timed, load)]))[0]) left--
    figures.push({ what: `longest write in ms while ${formatNumber(keys)} keys are split`, value, beside })
  }
  return figures
}

/** Warms up the JIT compiler. */
async function warmUp(
  sides: readonly LoadRunner[],
  inFlight: number,
  { mode, warmUpSeconds = mode === 'quick' ? 2 : 15 }: Settings,
): Promise<void> {
  for (const side of sides) await run(side, { inFlight, measureMs: warmUpSeconds * 1_000 })
}

/** Measures the rates of two loads in short alternating rounds, because a machine's speed varies within seconds. */
async function inTurns(
  what: string,
  sides: readonly [LoadRunner, LoadRunner],
  inFlight: number,
  { mode, rounds: count = mode === 'quick' ? 1 : 7, seconds = mode === 'quick' ? 1 : 2, progress }: Settings,
): Promise<Figure> {
  const rateOf = async (side: LoadRunner, seed: number): Promise<number> => {
    await pause(PAUSE_MS)
    const load = { inFlight, seed, warmUpMs: ROUND_WARM_UP_MS, measureMs: seconds * 1_000 }
    return (await run(side, load)).operationsPerSecond
  }
  const rounds: Pair[] = []
  for (let round = 1; round <= count; round++) {
    const [value, beside] = [await rateOf(sides[0], round), await rateOf(sides[1], round)]
    rounds.push({ value, beside })
    progress(
      `${what}, round ${round}: ${formatNumber(value)} and ${formatNumber(beside)}, ${times(value / beside)}`,
    )
  }
  return {
    what,
    value: median(rounds.map(({ value }) => value)),
    beside: median(rounds.map(({ beside }) => beside)),
    rounds,
  }
}

const inThisProcess = (put: Put): LoadRunner => ({
  run: (load) => runClosedLoop({ put, get: async () => false }, load, []),
})

async function run(runner: LoadRunner, load: PartialLoad): Promise<LoadResult> {
  const usual = {
    operation: 'put',
    keys: KEYS,
    seed: 1,
    warmUpMs: 0,
    // Infinity would not survive the JSON message to a generator process.
    operationsMax: Number.MAX_SAFE_INTEGER,
  } as const
  const result = await runner.run({ ...usual, ...load })
  if (result.errors > 0)
    throw new Error(`${result.errors} calls failed, the first with: ${result.firstError}`)
  return result
}
