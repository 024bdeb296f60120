import { type RingContender, ringContenders } from '../contenders/rings/rings.ts'
import { formatNumber, formatTable } from '../report/table.ts'
import type { Report, Settings } from './benchmark.ts'

const ROUNDS = { full: 41, normal: 21, quick: 5 } as const
const NODES = [10, 30]
const IDS = 100_000
/** The target ratio of Dure's lookup rate to each competitor's. */
const GOALS: Readonly<Record<string, number>> = { hashring: 10, 'consistent-hash': 1.5 }

interface Measured {
  readonly ring: string
  readonly nodes: number
  /** The rate of the best round, because other load on the machine can only slow a round down. */
  readonly lookupsPerSecond: number
  /** The load of the fullest and the emptiest node, relative to the mean. */
  readonly mostOverMean: number
  readonly leastOverMean: number
  /** The ids that moved when a node joined, relative to its fair share. */
  readonly movedOverShare: number
}

/** Compares consistent-hashing rings: lookup rate, load balance, and how many ids move when a node joins. */
export async function placement(settings: Settings): Promise<Report> {
  const rounds = settings.rounds ?? ROUNDS[settings.mode]
  const ids = Array.from({ length: IDS }, (_, i) => Buffer.from(`user-${i}`).toString('latin1'))
  const found = NODES.flatMap((nodes) => measure(nodes, ids, rounds))
  return { benchmark: 'placement', data: found, text: format(found) }
}

function measure(count: number, ids: readonly string[], rounds: number): Measured[] {
  const names = Array.from({ length: count + 1 }, (_, i) => `db-${i + 1}`)
  const nodes = names.slice(0, count)
  const contenders = ringContenders.map((contender) => ({
    contender,
    lookUp: contender.make(nodes),
    rates: [] as number[],
  }))
  // Every round runs all rings, so that a busy period affects all of them.
  for (let round = 0; round < rounds; round++) {
    for (const { lookUp, rates } of contenders) rates.push(lookupsPerSecond(lookUp, ids))
  }
  return contenders.map(({ contender, lookUp, rates }) => ({
    ring: contender.name,
    nodes: count,
    lookupsPerSecond: Math.max(...rates),
    ...loads(nodes, lookUp, ids),
    movedOverShare: moved(contender, names, ids) / (ids.length / names.length),
  }))
}

/** Uses CPU time, so that other processes do not distort the result. */
function lookupsPerSecond(lookUp: (id: string) => string, ids: readonly string[]): number {
  const began = process.cpuUsage()
  let letters = 0
  for (const id of ids) letters += lookUp(id).length
  const { user, system } = process.cpuUsage(began)
  if (letters === 0) throw new Error('a look-up found no node')
  return ids.length / ((user + system) / 1e6)
}

function loads(nodes: readonly string[], lookUp: (id: string) => string, ids: readonly string[]) {
  const counts = new Map(nodes.map((node) => [node, 0]))
  for (const id of ids) counts.set(lookUp(id), counts.get(lookUp(id))! + 1)
  const mean = ids.length / nodes.length
  return {
    mostOverMean: Math.max(...counts.values()) / mean,
    leastOverMean: Math.min(...counts.values()) / mean,
  }
}

function moved(contender: RingContender, names: readonly string[], ids: readonly string[]): number {
  const before = contender.make(names.slice(0, -1))
  const after = contender.make(names)
  return ids.filter((id) => before(id) !== after(id)).length
}

function format(found: readonly Measured[]): string {
  const oursOf = (nodes: number): number =>
    found.find((each) => each.ring === 'Dure ring' && each.nodes === nodes)!.lookupsPerSecond
  return formatTable(
    [
      { title: 'nodes', align: 'right' },
      { title: 'ring', align: 'left' },
      { title: 'look-ups/s', align: 'right' },
      { title: "Dure ring's rate", align: 'right' },
      { title: 'goal', align: 'right' },
      { title: 'fullest node', align: 'right' },
      { title: 'emptiest node', align: 'right' },
      { title: 'moved by a join', align: 'right' },
    ],
    found.map(({ ring, nodes, lookupsPerSecond: rate, ...each }) => [
      String(nodes),
      ring,
      formatNumber(rate),
      ring === 'Dure ring' ? '' : `${formatNumber(oursOf(nodes) / rate)} ×`,
      GOALS[ring] === undefined ? '' : `${GOALS[ring]} ×`,
      `${formatNumber(each.mostOverMean)} × mean`,
      `${formatNumber(each.leastOverMean)} × mean`,
      `${formatNumber(each.movedOverShare)} × share`,
    ]),
  )
}
