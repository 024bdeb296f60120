import { setTimeout as sleep } from 'node:timers/promises'
import { createKeyspace, settingsOf } from '../../blocks/keyspace/create-keyspace.ts'
import { keyspaceGuarantees, readLevels } from '../../blocks/keyspace/keyspace-guarantees.ts'
import { nodeTime } from '../../runtime/node/node-time.ts'
import { describeSettings } from '../keyspace/describe-settings.ts'
import { type NodeClient, Probe, type ProbeCall } from './probe.ts'
import { type KeyspaceStatistics, summarizeSamples } from './render-pacelc.ts'

/**
 * How long to wait between partitioning the network and measuring, so that the nodes have time to detect the partition.
 */
const NOTICED_MS = 3_000

export interface PacelcPlan {
  readonly names: readonly string[]
  readonly clients: readonly NodeClient[]
  readonly sides: readonly (readonly number[])[]
  /** Number of calls of each kind through each node. */
  readonly calls: number
  readonly signal: AbortSignal
  cut(): Promise<unknown>
  heal(): Promise<unknown>
  progress(text: string): void
}

/**
 * Measures each kind of call on each keyspace, first on a healthy network and then on each side of a partition.
 * Always heals the partition.
 */
export async function measurePacelc(plan: PacelcPlan): Promise<KeyspaceStatistics[]> {
  await plan.heal()
  const keyspaces: Prepared[] = []
  for (const name of plan.names) keyspaces.push(await prepare(name, plan))
  const measure = async (network: string, sides: PacelcPlan['sides']): Promise<void> => {
    for (const { probe, figures } of keyspaces) {
      for (const row of figures.calls) {
        plan.progress(`${network}: ${figures.name}, ${row.call}`)
        const samples = await probe.run(row.call)
        row.sides.push(...sides.map((nodes) => summarizeSamples(samples, nodes)))
      }
    }
  }
  await measure('whole', [plan.clients.map(({ node }) => node)])
  try {
    await plan.cut()
    await sleep(NOTICED_MS, undefined, { signal: plan.signal })
    await measure('cut', plan.sides)
  } finally {
    await plan.heal()
  }
  return keyspaces.map(({ figures }) => figures)
}

interface Prepared {
  readonly probe: Probe
  readonly figures: KeyspaceStatistics
}

async function prepare(name: string, { clients, calls, signal }: PacelcPlan): Promise<Prepared> {
  const { store } = clients[0]!
  const settings = await settingsOf(store, name, { signal })
  const probe = new Probe(settings, clients, calls, signal)
  if (settings !== undefined)
    await createKeyspace({ store, runtime: nodeTime }, probe.twin, settings, { signal })
  // Warm-up, not measured: it opens connections and lets the clients load the keyspace settings.
  await probe.run('write')
  await probe.run('read')
  const { reads } = keyspaceGuarantees(store.guarantees, settings)
  const offered: ProbeCall[] = ['write', 'read', ...reads]
  const kept = settings === undefined ? 'one leader' : describeSettings(settings)
  const refused = readLevels.filter((level) => !reads.includes(level))
  return {
    probe,
    figures: { name, twin: probe.twin, kept, refused, calls: offered.map((call) => ({ call, sides: [] })) },
  }
}
