import { join } from 'node:path'
import { readLayout } from '../../src/cluster/client/partitions/layout.ts'
import { type Dure, open } from '../../src/entries/index.ts'
import { concatBytes, utf8 } from '../../src/foundation/bytes.ts'
import { pause } from '../../src/proof/clusters/wait-for.ts'
import { DureContender } from '../contenders/dure/dure-contender.ts'
import { runClosedLoop } from '../load/closed-loop.ts'
import type { Load } from '../load/load.ts'
import { cpuTimeMs } from '../measurement/cpu-time.ts'
import { formatNumber, formatTable } from '../report/table.ts'
import type { Report, Settings } from './benchmark.ts'

const PARTITIONS = 64
const KEYS = 100_000
const IDLE_MS = 2_000
/** Always measured: at this concurrency, both sides are limited by the machine instead of by the number of callers. */
const FULL_LOAD = 4_000

interface Figure {
  readonly what: string
  readonly value: number
  /** The baseline without partitions. */
  readonly beside: number
}

type Put = (key: Uint8Array, value: Uint8Array) => Promise<unknown>
type Nodes = { readonly dure: Dure; readonly pids: readonly number[] }

/**
 * Measures the cost of partitions on three nodes: writes, cross-partition transactions, idle CPU, and the pause of a
 * split.
 */
export async function partitions(settings: Settings): Promise<Report> {
  const figures = [
    ...(await onNewNodes(settings, 'writes', writes)),
    ...(await onNewNodes(settings, 'transfers', transfers)),
    ...(await onNewNodes(settings, 'splits', splits)),
  ]
  const text = formatTable(
    [
      { title: 'what', align: 'left' },
      { title: 'measured', align: 'right' },
      { title: 'in one group, or before', align: 'right' },
      { title: 'ratio', align: 'right' },
    ],
    figures.map(({ what, value, beside }) => [
      what,
      formatNumber(value),
      formatNumber(beside),
      `${formatNumber(value / beside)} ×`,
    ]),
  )
  return { benchmark: 'partitions', data: figures, text }
}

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
    return await measure({ dure, pids: cluster.pids }, settings)
  } finally {
    await cluster.stop()
  }
}

/** The single group has its own nodes on the same machine, so its round starts once the partitions are idle. */
function writes(many: Nodes, settings: Settings): Promise<Figure[]> {
  return onNewNodes(settings, 'one-group', async (one) => {
    await many.dure.createKeyspace('keys', { split: 'ring', partitions: PARTITIONS })
    const puts = [putInto(many.dure, 'keys'), putInto(one.dure, 'keys')] as const
    for (const put of puts) await warmUp(put, 256, settings)
    const figures: Figure[] = []
    for (const inFlight of new Set([...settings.inFlight, FULL_LOAD])) {
      const what = `writes/s in ${PARTITIONS} partitions, ${formatNumber(inFlight)} in flight`
      figures.push({ what, ...(await inTurns(puts, inFlight, settings, IDLE_MS)) })
    }
    // Waits until the partitions are idle and the last flushes have finished.
    await pause(2 * IDLE_MS)
    const [value, beside] = await Promise.all([idleMsPerSecond(many), idleMsPerSecond(one)])
    return [...figures, { what: 'CPU ms/s of all nodes, idle afterwards', value, beside }]
  })
}

async function idleMsPerSecond({ pids }: Nodes): Promise<number> {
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
  const sides = [transferTo('z'), transferTo('b')] as const
  for (const side of sides) await warmUp(side, 64, settings)
  const rates = await inTurns(sides, 64, settings)
  return [{ what: 'transfers/s between two partitions, 64 in flight', ...rates }]
}

async function splits({ dure }: Nodes, { mode }: Settings): Promise<Figure[]> {
  const figures: Figure[] = []
  for (const keys of mode === 'quick' ? [20_000] : [20_000, 200_000]) {
    const name = `keys-${keys}`
    await dure.createKeyspace(name, { split: 'ring', partitions: 1 })
    const put = putInto(dure, name)
    await run(put, { operation: 'fill', keys, inFlight: 512, measureMs: Number.POSITIVE_INFINITY })
    const load = { keys, inFlight: 16, measureMs: 1_000 }
    const beside = (await run(put, load)).maximumMs
    const partition = (await readLayout(dure.store)).lastId
    // The closed loop omits calls that are in flight at its end, and those may be the longest.
    let value = 0
    const timed: Put = async (...row) => {
      const beganMs = performance.now()
      await put(...row)
      value = Math.max(value, performance.now() - beganMs)
    }
    const isPlanned = async () => (await readLayout(dure.store)).stored.get(name)!.planned !== undefined
    await Promise.all([run(timed, load), dure.splitKeyspace(name, { partition })])
    // The load continues during each poll, and for two rounds after the new partitions have taken over.
    for (let left = 2; left > 0; ) if (!(await Promise.all([isPlanned(), run(timed, load)]))[0]) left--
    figures.push({ what: `longest write in ms while ${formatNumber(keys)} keys are split`, value, beside })
  }
  return figures
}

function putInto({ store }: Dure, keyspace: string): Put {
  const prefix = utf8(`${keyspace}\0`)
  return (key, value) => store.put(concatBytes([prefix, key]), value, { timeoutMs: 30_000 })
}

/** Warms up the JIT compiler. */
const warmUp = (put: Put, inFlight: number, { mode }: Settings) =>
  run(put, { inFlight, measureMs: mode === 'quick' ? 2_000 : 15_000 })

/** Measures the rates of two loads in short alternating rounds, because a machine's speed varies within seconds. */
async function inTurns(
  puts: readonly [Put, Put],
  inFlight: number,
  { mode, rounds = mode === 'quick' ? 2 : 9, seconds = 1 }: Settings,
  pauseBeforeSecondMs = 0,
): Promise<Omit<Figure, 'what'>> {
  const load = { inFlight, warmUpMs: 300, measureMs: seconds * 1_000 }
  let [value, beside] = [0, 0]
  for (let round = 0; round < rounds; round++) {
    value += (await run(puts[0], load)).operationsPerSecond / rounds
    await pause(pauseBeforeSecondMs)
    beside += (await run(puts[1], load)).operationsPerSecond / rounds
  }
  return { value, beside }
}

async function run(put: Put, load: Partial<Load> & Pick<Load, 'inFlight' | 'measureMs'>) {
  const usual = {
    operation: 'put',
    keys: KEYS,
    seed: 1,
    warmUpMs: 0,
    operationsMax: Number.POSITIVE_INFINITY,
  } as const
  const client = {
    put: async (key: Uint8Array, value: Uint8Array) => void (await put(key, value)),
    get: async () => false,
  }
  const result = await runClosedLoop(client, { ...usual, ...load }, [])
  if (result.errors > 0)
    throw new Error(`${result.errors} calls failed, the first with: ${result.firstError}`)
  return result
}
