import { Client } from '../../../../cluster/client/client.ts'
import { RemoteTransport } from '../../../../cluster/client/remote/remote-transport.ts'
import type { NodeOptions } from '../../../../cluster/node/options/node-options.ts'
import { raftDefaults } from '../../../../protocols/raft/config.ts'
import type { SeededRandom } from '../../../../runtime/seeded-random.ts'
import { type FaultPlan, noFaults } from '../../../../runtime/simulated/faults.ts'
import { Simulation } from '../../../../runtime/simulated/simulation.ts'
import { SimulationError } from '../../../../runtime/simulated/simulation-error.ts'
import { HistoryRecorder } from '../../../verify/history/history-recorder.ts'
import type { KeyValueInput, KeyValueOutput } from '../../../verify/linearizability/key-value-operation.ts'
import { describeMessage } from '../../describe-message.ts'
import { BoundedPipeline } from '../../invariants/bounded-pipeline.ts'
import { CommittedEntries } from '../../invariants/committed-entries.ts'
import { ElectedByMajority } from '../../invariants/elected-by-majority.ts'
import { ElectionSafety } from '../../invariants/election-safety.ts'
import { BrokenInvariant } from '../../invariants/invariant.ts'
import { LogMatching } from '../../invariants/log-matching.ts'
import { MixedClient } from '../../load/mixed-client.ts'
import type { SeedReport } from '../../run-seed.ts'
import type { FaultKind } from '../../scenario-options.ts'
import { MessageTally } from '../../scenarios/testing/message-tally.ts'
import { type ClusterPlan, SimulatedCluster, type SimulatedNode } from '../../simulated-cluster.ts'

/**
 * A drill is a scripted simulation that injects only one kind of fault. Unlike the standard simulation, which mixes all
 * faults, it can assert properties such as "a slow disk alone causes no election".
 */
export interface Drill {
  readonly name: string
  /** The only kind of fault that the drill injects. */
  readonly fault: FaultKind
  readonly faults: (random: SeededRandom) => FaultPlan
  /** Overrides of the nodes' default Raft settings. */
  readonly raft?: NonNullable<NodeOptions['raft']>
  readonly storage?: NonNullable<NodeOptions['storage']>
  readonly run: (stage: Stage) => void
}

/** The environment in which a drill runs. */
export interface Stage {
  readonly world: Simulation
  readonly cluster: SimulatedCluster
  readonly random: SeededRandom
  readonly electionTimeoutMs: number
  /** Whether the drill runs with its fault disabled. */
  readonly isCalm: boolean
  /** The messages between nodes, which a drill can delay. */
  readonly messages: MessageTally
  /** Waits until there is a leader, and returns the one with the highest term. */
  leader(): SimulatedNode
  /** Starts more clients, each with its own session. */
  startClients(count: number): void
  /** The number of client calls that were acknowledged. */
  acknowledged(): number
  require(holds: boolean, what: string): void
}

const NODES = 5
const CLIENTS = 6
const START_MS_MAX = 10_000

/** Runs a drill with this seed. */
export function runDrill(
  drill: Drill,
  seed: number,
  without: readonly FaultKind[] = [],
): Pick<SeedReport, 'seed' | 'verdict' | 'failure' | 'broken' | 'virtualMs' | 'events'> {
  const isCalm = without.includes(drill.fault)
  const world = new Simulation({
    seed,
    describeMessage,
    replay: `runDrill(${drill.name}, ${seed})`,
  })
  const random = world.random.fork(drill.name)
  const electionTimeoutMs = random.integer(150, 600)
  const raft = {
    ...raftDefaults,
    electionTimeoutMs,
    heartbeatIntervalMs: Math.floor(electionTimeoutMs / random.integer(3, 8)),
    ...drill.raft,
  }
  const messages = new MessageTally()
  const tableFaults = { delayMs: () => 1, flushError: () => undefined }
  const plan: ClusterPlan = {
    nodeCount: NODES,
    raft,
    storage: drill.storage ?? {},
    tableFaults,
    wrapRuntime: (runtime, id) => messages.watch(runtime, id),
  }
  const faults = drill.faults(random)
  const cluster = new SimulatedCluster(world, plan, [
    new ElectionSafety(),
    new LogMatching(),
    new CommittedEntries(),
    new ElectedByMajority(),
    new BoundedPipeline(raft),
  ])
  const clients: MixedClient[] = []
  const recorder = new HistoryRecorder<KeyValueInput, KeyValueOutput>()
  let clientCount = 0
  const startClients = (count: number): void => {
    for (let i = 0; i < count; i++) {
      const number = clientCount++
      world.spawn(`client ${number}`, { promises: false }).start((runtime) => {
        const client = new Client(runtime, new RemoteTransport(runtime, cluster.addresses))
        const options = { keyCount: 8, thinkMs: 60, timeoutMs: 1_000 }
        const workload = new MixedClient(number, runtime, client, recorder, options)
        clients.push(workload)
        workload.start()
      })
    }
  }
  const report = (failure?: string, broken?: string) => {
    const verdict = failure === undefined ? 'valid' : 'invalid'
    return { seed, verdict, failure, broken, virtualMs: world.nowMs, events: world.eventCount } as const
  }
  try {
    cluster.start()
    startClients(CLIENTS)
    const leaderNow = () => newestLeader(cluster)
    world.runUntil(() => leaderNow() !== undefined, { withinMs: START_MS_MAX })
    if (!isCalm) for (const { process } of cluster.nodes) process.disk.setFaults(faults.disk)
    drill.run({
      world,
      cluster,
      random,
      electionTimeoutMs: raft.electionTimeoutMs,
      isCalm,
      messages,
      startClients,
      leader: () => {
        world.runUntil(() => leaderNow() !== undefined, { withinMs: START_MS_MAX })
        const leader = leaderNow()
        if (leader === undefined) throw world.failure(new BrokenInvariant(drill.name, 'there is no leader'))
        return leader
      },
      acknowledged: () => clients.reduce((sum, { completed }) => sum + completed, 0),
      require: (holds, what) => {
        if (!holds) throw world.failure(new BrokenInvariant(drill.name, what))
      },
    })
    return report()
  } catch (error) {
    const cause = error instanceof SimulationError ? error.cause : error
    const broken = cause instanceof BrokenInvariant ? cause.invariant : String(cause)
    return report(String(error instanceof Error ? error.message : error), broken)
  }
}

/** A healthy network and disk, to which a drill adds its fault. */
export const calmFaults = noFaults

function newestLeader(cluster: SimulatedCluster): SimulatedNode | undefined {
  let newest: SimulatedNode | undefined
  let newestTerm = 0
  for (const simulated of cluster.nodes) {
    const raft = simulated.node?.groups[0]?.raft
    if (raft?.role !== 'leader' || raft.term <= newestTerm) continue
    newest = simulated
    newestTerm = raft.term
  }
  return newest
}
