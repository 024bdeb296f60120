import type { BlockContext } from '../../blocks/core/block-context.ts'
import { pause } from '../../blocks/core/block-context.ts'
import { type Link as LinkRow, linkKey } from '../../blocks/link/link-rows.ts'
import { replicateChanges } from '../../blocks/link/replicate-changes.ts'
import type { LinkedStore } from '../../blocks/link/tagged-row.ts'
import { Client } from '../../cluster/client/client.ts'
import { ClientStore } from '../../cluster/client/client-store.ts'
import { remoteGuarantees } from '../../cluster/client/remote/connect-remote.ts'
import { RemoteTransport } from '../../cluster/client/remote/remote-transport.ts'
import { utf8 } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import { getMany } from '../../ports/key-value/get-many.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import type { NemesisCounts } from '../../runtime/simulated/nemesis.ts'
import { Simulation } from '../../runtime/simulated/simulation.ts'
import { WorkloadLoad } from '../simulation/load/workload-load.ts'
import type { SeedReport } from '../simulation/run-seed.ts'
import { drawScenario } from '../simulation/scenario.ts'
import type { ScenarioOptions } from '../simulation/scenario-options.ts'
import { SimulatedCluster } from '../simulation/simulated-cluster.ts'
import { after } from '../workloads/generator/combinators.ts'
import type { Workload } from '../workloads/workload.ts'

const NAMES = ['eu', 'us'] as const
const NODES = 3
/**
 * During the fault phase, the two clusters are repeatedly disconnected from each other. This is the length of one
 * cycle: connected for two thirds, then disconnected for one third.
 */
const CYCLE_MS = 6_000
/** How long replication between the two clusters gets to catch up after the faults end and before the final reads. */
const CATCH_UP_MS = 20_000
const RETRY_MS = 100

interface Link {
  readonly keyspace: string
  readonly conflicts: string
}

/**
 * Simulates two clusters that replicate a keyspace to each other, and injects faults. Each cluster serves half of the
 * workload's clients.
 */
export async function runLinkedSeed(
  seed: number,
  options: ScenarioOptions,
  workload: Workload,
  link: Link,
): Promise<Pick<SeedReport, 'verdict' | 'broken'> & { readonly faults: NemesisCounts }> {
  const scenario = {
    ...drawScenario(seed, { ...options, nodeCount: NODES }),
    firstProtocolVersion: undefined,
  }
  const world = new Simulation({ seed, faults: scenario.faults })
  const clusters = NAMES.map((_, i) => new SimulatedCluster(world, { ...scenario, idsAfter: i * NODES }, []))
  const addresses = clusters.map((cluster) => cluster.addresses)
  const nemesis = world.unleash({ untilMs: scenario.faultPhaseMs })
  const isCut = () => !nemesis.isOver && world.nowMs % CYCLE_MS > (2 * CYCLE_MS) / 3
  const report = (verdict: SeedReport['verdict'], broken?: string) => ({
    verdict,
    broken,
    faults: nemesis.counts,
  })
  try {
    for (const cluster of clusters) cluster.start()
    const load = new WorkloadLoad(world, scenario, onBoth(workload, startLink(world, addresses, link, isCut)))
    load.start(...addresses)
    await world.runAwaiting(() => nemesis.isOver, { withinMs: scenario.faultPhaseMsMax })
    load.end()
    for (;;) {
      const { finalProgress } = load
      if (await world.runAwaiting(() => load.isOver, { withinMs: load.endWithinMs })) break
      if (load.finalProgress === finalProgress) return report('invalid', 'liveness')
    }
    const judged = load.judge()
    return report(judged.verdict, judged.verdict === 'invalid' ? judged.broken : undefined)
  } catch (error) {
    return report('invalid', String(error))
  }
}

/** Starts one replication process for each direction between the two clusters, and returns a client of each cluster. */
function startLink(
  world: Simulation,
  addresses: readonly (readonly string[])[],
  { keyspace, conflicts }: Link,
  isCut: () => boolean,
): readonly KeyValueStore[] {
  const sides = NAMES.map((name, i) => ({
    ...connect(world, `link at ${name}`, addresses[i]!),
    name,
    keyspace,
    isPreferred: conflicts === `prefer:${name}`,
  }))
  for (const [i, from] of sides.entries()) {
    const other = sides[1 - i]!
    const to = { ...other, store: overTheLine(other.store, isCut) }
    const row = { keyspace, own: from.name, other: other.name, addresses: [], conflicts } as LinkRow
    const { signal } = new AbortController()
    void storeLink(from, row, signal).then(() =>
      replicateChanges({ runtime: from.runtime, from, to, signal }),
    )
  }
  return sides.map(({ store }) => store)
}

/** Stores the link, so that the cluster stamps the keyspace's writes. Faults start with the run, so it may need retries. */
async function storeLink(
  { store, runtime }: BlockContext,
  link: LinkRow,
  signal: AbortSignal,
): Promise<void> {
  const put = () => store.put(linkKey(link), utf8(JSON.stringify(link)))
  while (!(await put().catch(() => undefined))) await pause(runtime, RETRY_MS, signal)
}

/** Creates a client in a new simulated process, because a simulated process can host only one client. */
function connect(world: Simulation, name: string, addresses: readonly string[]): BlockContext {
  let connected: BlockContext | undefined
  world.spawn(name).startNow((runtime) => {
    const client = new Client(runtime, new RemoteTransport(runtime, addresses))
    connected = { runtime, store: new ClientStore(runtime, client, remoteGuarantees) }
  })
  return connected!
}

function overTheLine(store: KeyValueStore, isCut: () => boolean): LinkedStore {
  const cut = () => Promise.reject(new DureError('unavailable', 'the line is cut'))
  return {
    getMany: (keys) => (isCut() ? cut() : getMany(store, keys)),
    range: (range, options) => store.range(range, options),
    commit: (transaction) => (isCut() ? cut() : store.commit(transaction)),
  }
}

/**
 * Adapts a workload for two linked clusters: its preparation runs on both, and its final reads wait for replication to
 * catch up.
 */
const onBoth = (workload: Workload, stores: readonly KeyValueStore[]): Workload => ({
  ...workload,
  plan(options) {
    const plan = workload.plan(options)
    return {
      ...plan,
      ...(plan.finalReads && { finalReads: after(CATCH_UP_MS, plan.finalReads) }),
      async prepare(_, runtime) {
        for (const store of stores) await plan.prepare?.(store, runtime)
      },
    }
  },
})
