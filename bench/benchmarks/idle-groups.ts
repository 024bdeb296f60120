import { setTimeout as sleep } from 'node:timers/promises'
import { open } from '../../src/app/open.ts'
import { waitFor } from '../../src/proof/clusters/wait-for.ts'
import { DureContender } from '../contenders/dure/dure-contender.ts'
import { ProcessorTime } from '../load/processor-time.ts'
import { formatNumber, formatTable } from '../report/table.ts'
import { CannotRun, type Report, type Settings } from './benchmark.ts'

const GROUPS = 1_000
const SECONDS = { quick: 5, normal: 30, full: 120 } as const
/** Lets the offset commits finish, and the full garbage collections that V8 runs some seconds after a burst of work. */
const SETTLE_MS = { quick: 3_000, normal: 20_000, full: 20_000 } as const
const DELIVERY_TIMEOUT_MS = 60_000

/** The events that are published before and after the idle period. */
type Probe = 'first' | 'second'

/** CPU use in cores, where 1 is one fully used core. */
export interface IdleCost {
  readonly clientCores: number
  /** The sum of the three nodes. */
  readonly serverCores: number
  readonly totalCores: number
}

export interface IdleGroupsData {
  readonly groups: number
  readonly withoutGroups: IdleCost
  readonly withGroups: IdleCost
  /** From a publish after the idle period until the last group has handled the event. */
  readonly deliveryMs: number
}

/** Measures the CPU use of one client and three nodes while 1,000 consumer groups of one topic wait for events. */
export async function idleGroups(settings: Settings): Promise<Report<IdleGroupsData>> {
  const measureMs = (settings.seconds ?? SECONDS[settings.mode]) * 1_000
  await using cleanup = new AsyncDisposableStack()
  const cluster = new DureContender({ directory: settings.directory })
  cleanup.defer(() => cluster.stop())
  await cluster.start()
  const dure = await open({ connect: cluster.target.addresses })
  cleanup.defer(() => dure.close())
  await sleep(SETTLE_MS[settings.mode])
  const withoutGroups = await measureIdle(cluster.pids, measureMs / 3)
  settings.progress(`without groups: ${formatNumber(withoutGroups.totalCores)} cores`)

  const topic = dure.topic<Probe>('idle')
  const handled = { first: new Set<number>(), second: new Set<number>() }
  await Promise.all(
    Array.from({ length: GROUPS }, (_, group) =>
      topic.subscribe(`group-${group}`, ({ data }) => void handled[data].add(group)),
    ),
  )
  const deliver = async (event: Probe): Promise<number> => {
    const startMs = performance.now()
    await topic.publish(event)
    await waitFor(`all ${GROUPS} groups to handle the ${event} event`, DELIVERY_TIMEOUT_MS, async () => {
      if (handled[event].size < GROUPS) throw new Error(`${handled[event].size} groups have handled it`)
      return true
    })
    return performance.now() - startMs
  }
  // A group that has handled an event has finished joining.
  await deliver('first')
  await sleep(SETTLE_MS[settings.mode])
  const withGroups = await measureIdle(cluster.pids, measureMs)
  const deliveryMs = await deliver('second')
  const data: IdleGroupsData = { groups: GROUPS, withoutGroups, withGroups, deliveryMs }
  return { benchmark: 'idle-groups', data, text: format(data) }
}

async function measureIdle(serverPids: readonly number[], measureMs: number): Promise<IdleCost> {
  const time = new ProcessorTime(serverPids)
  await sleep(measureMs)
  const { clientCores, serverCores } = time.cores()
  if (serverCores === undefined)
    throw new CannotRun('the CPU time of the nodes is read from /proc, which is missing: run this on Linux')
  return { clientCores, serverCores, totalCores: clientCores + serverCores }
}

function format({ groups, withoutGroups, withGroups, deliveryMs }: IdleGroupsData): string {
  const row = (count: number, cost: IdleCost): string[] => [
    formatNumber(count),
    ...[cost.clientCores, cost.serverCores, cost.totalCores].map((cores) => cores.toFixed(3)),
  ]
  const table = formatTable(
    ['idle groups', 'client cores', 'server cores', 'total cores'].map((title) => ({
      title,
      align: 'right',
    })),
    [row(0, withoutGroups), row(groups, withGroups)],
  )
  return `${table}\n\nEvery group then handled a new event within ${formatNumber(deliveryMs)} ms.`
}
