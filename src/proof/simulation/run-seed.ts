import { userRowKey } from '../../cluster/node/state-machine/row.ts'
import { text, utf8 } from '../../foundation/bytes.ts'
import { messageOf } from '../../foundation/error-details.ts'
import { type MarkName, markCounts } from '../../foundation/marks.ts'
import { raftDefaults } from '../../protocols/raft/config.ts'
import type { Nemesis, NemesisCounts } from '../../runtime/simulated/nemesis.ts'
import { Simulation } from '../../runtime/simulated/simulation.ts'
import { SimulationError } from '../../runtime/simulated/simulation-error.ts'
import type { Workload } from '../workloads/workload.ts'
import { Churn, type ChurnCounts } from './churn/churn.ts'
import { describeMessage } from './describe-message.ts'
import { keyText } from './expected-state.ts'
import { HandoverPartition } from './handover-partition.ts'
import { Hardware } from './hardware.ts'
import { BoundedPipeline } from './invariants/bounded-pipeline.ts'
import { CommittedEntries } from './invariants/committed-entries.ts'
import { DurableLog } from './invariants/durable-log.ts'
import { ElectedByMajority } from './invariants/elected-by-majority.ts'
import { ElectionSafety } from './invariants/election-safety.ts'
import { ExactSuccessors } from './invariants/exact-successors.ts'
import { NoHungLeader } from './invariants/hung-leader.ts'
import { BrokenInvariant, type Invariant } from './invariants/invariant.ts'
import { JointMoves } from './invariants/joint-moves.ts'
import { LogMatching } from './invariants/log-matching.ts'
import { MonotonicCommit } from './invariants/monotonic-commit.ts'
import { OwnTermCommit } from './invariants/own-term-commit.ts'
import { PartitionMaps } from './invariants/partition-maps.ts'
import { RestartCost } from './invariants/restart-cost.ts'
import { SingleVote } from './invariants/single-vote.ts'
import { LateVotes } from './late-votes.ts'
import { withClockSkew } from './load/clock-skew.ts'
import { MixedLoad } from './load/mixed-load.ts'
import type { SeedLoad } from './load/seed-load.ts'
import { WorkloadLoad } from './load/workload-load.ts'
import { Operator } from './operator.ts'
import { pendingPartitionWork } from './pending-partition-work.ts'
import { drawScenario, type Scenario } from './scenario.ts'
import { type ScenarioOptions, scenarioDefaults } from './scenario-options.ts'
import { SimulatedCluster } from './simulated-cluster.ts'
import { TargetedCrashes } from './targeted-crashes.ts'

export interface SeedReport {
  readonly seed: number
  readonly verdict: 'valid' | 'invalid' | 'unknown'
  /** For an invalid seed: what broke, the last events, and how to reproduce it. */
  readonly failure: string | undefined
  /** For an invalid seed, the name of the violated invariant, or the message of the failed assertion. */
  readonly broken: string | undefined
  readonly traceHash: string
  readonly virtualMs: number
  readonly events: number
  /** The number of client calls that were made. `acknowledged` counts those that got a response. */
  readonly operations: number
  readonly acknowledged: number
  readonly faults: { readonly [Kind in keyof NemesisCounts]: number } & ClusterFaultCounts & ChurnCounts
  /** How often each code path with a coverage mark ran. Paths that never ran are omitted. */
  readonly marks: Partial<Record<MarkName, number>>
}

/** How often each kind of cluster fault was injected. Process, network and clock faults are counted separately. */
export type ClusterFaultCounts = {
  readonly diskFaults: number
  readonly ambushes: number
  readonly transfers: number
  readonly membershipChanges: number
  readonly hangs: number
  readonly lostNodes: number
}

/** The time within which everything must work again after the faults end. */
const LIVENESS_MS_MAX = 30_000
/**
 * Timeout for all partition splits and moves to finish after the faults end. It is long because the balancer makes one
 * move at a time, and transferring a snapshot in small chunks to a slow disk can take a minute.
 */
const REST_MS_MAX = 600_000
/** How often the final deadline is extended for a watcher that is still receiving changes. */
const CATCH_UP_EXTENSIONS_MAX = 4

/**
 * Runs one simulated cluster from boot to verdict: a fault phase with clients and the nemesis, a liveness
 * phase in which all faults are repaired and the cluster must make progress, and the check of the history.
 */
export function runSeed(seed: number, options: ScenarioOptions = scenarioDefaults): SeedReport {
  return withoutStacks(() => {
    const life = lifeOf(seed, options, standingLoad)
    let step = life.next()
    while (!step.done) {
      try {
        step = life.next(step.value.world.runUntil(step.value.until, { withinMs: step.value.withinMs }))
      } catch (error) {
        step = life.throw(error)
      }
    }
    return step.value
  })
}

/** Runs one seed under the load of a workload, whose clients use promises. */
export async function runWorkloadSeed(
  seed: number,
  options: ScenarioOptions,
  workload: Workload,
): Promise<SeedReport> {
  const without = [...(options.without ?? []), ...(workload.trustsDisks ? (['wipe', 'rot'] as const) : [])]
  const scenario = withClockSkew(drawScenario(seed, { ...options, without }), seed, workload.clockSkewMs)
  const life = lifeOf(seed, options, (world) => new WorkloadLoad(world, scenario, workload), scenario)
  let step = life.next()
  while (!step.done) {
    try {
      step = life.next(
        await step.value.world.runAwaiting(step.value.until, { withinMs: step.value.withinMs }),
      )
    } catch (error) {
      step = life.throw(error)
    }
  }
  return step.value
}

/**
 * A run is written as a generator, which yields a `Wait` to let virtual time pass. The generator is resumed with true
 * as soon as `until` holds, or with false after `withinMs`.
 */
interface Wait {
  readonly world: Simulation
  readonly until: () => boolean
  readonly withinMs: number
}

type Life = Generator<Wait, SeedReport, boolean>
type MakeLoad = (world: Simulation, scenario: Scenario, churn: Churn) => SeedLoad

const standingLoad: MakeLoad = (world, scenario, churn) =>
  new MixedLoad(world, scenario, (version) => churn.acknowledged.write(version))

/** Disables stack traces: reports do not use them, and clients receive many errors. */
function withoutStacks<Value>(run: () => Value): Value {
  const { stackTraceLimit } = Error
  Error.stackTraceLimit = 0
  try {
    return run()
  } finally {
    Error.stackTraceLimit = stackTraceLimit
  }
}

function* lifeOf(
  seed: number,
  options: ScenarioOptions,
  makeLoad: MakeLoad,
  scenario = drawScenario(seed, options),
): Life {
  const marksBefore = markCounts()
  const world = new Simulation({
    seed,
    faults: scenario.faults,
    describeMessage,
    replay: replayCommand(seed, options),
  })
  const ambush = new TargetedCrashes(world, scenario.ambushProbability, scenario.faultPhaseMs)
  const now = () => world.nowMs
  const raft = { ...raftDefaults, ...scenario.raft }
  const churn = new Churn(world, scenario)
  const load = makeLoad(world, scenario, churn)
  const partitionMaps = new PartitionMaps()
  const invariants: Invariant[] = [
    ambush,
    new LateVotes(world, scenario.lateVotesProbability, raft.electionTimeoutMs, scenario.faultPhaseMs),
    new HandoverPartition(world, scenario.operator.cutOffProbability, scenario.faultPhaseMs),
    ...load.invariants,
    new ElectionSafety(),
    new SingleVote(),
    new LogMatching(),
    new CommittedEntries(),
    new MonotonicCommit(),
    new DurableLog(),
    new OwnTermCommit(),
    new ElectedByMajority(),
    new NoHungLeader(now, raft),
    new BoundedPipeline(raft),
    new RestartCost(now, scenario.storage),
    partitionMaps,
    new ExactSuccessors(partitionMaps.maps),
    new JointMoves(),
    ...churn.invariants,
  ]
  const cluster = new SimulatedCluster(world, scenario, invariants)
  const { atLeast } = scenario
  const nemesis = world.unleash({
    untilMs: scenario.faultPhaseMs,
    atMostMs: scenario.faultPhaseMsMax,
    enough: ({ crashes, partitions }) =>
      crashes >= atLeast.crashes &&
      partitions >= atLeast.partitions &&
      world.diskFaultCount >= atLeast.diskFaults &&
      load.calls >= atLeast.operations,
  })
  invariants.push(crashAfterInstall(world, nemesis, cluster, scenario))
  const operator = new Operator(world, cluster, scenario.operator, scenario.faultPhaseMs)
  const hardware = new Hardware(world, cluster, scenario.hardware, scenario.faultPhaseMs)
  const report = (verdict: SeedReport['verdict'], failure?: string, broken?: string): SeedReport => ({
    seed,
    verdict,
    failure,
    broken,
    traceHash: world.traceHash,
    virtualMs: world.nowMs,
    events: world.eventCount,
    operations: load.calls,
    acknowledged: load.answered,
    faults: {
      ...nemesis.counts,
      ...ambush.counts,
      ...operator.counts,
      ...hardware.counts,
      ...churn.counts,
      diskFaults: world.diskFaultCount,
    },
    marks: marksSince(marksBefore),
  })
  try {
    cluster.start()
    load.start(cluster.addresses)
    churn.start(cluster.addresses)
    yield { world, until: () => nemesis.isOver, withinMs: scenario.faultPhaseMsMax }
    yield* live(world, cluster, operator, load, churn)
    if (partitionMaps.maps.size > 0) yield* comeToRest(world, cluster)
    const judged = load.judge()
    if (judged.verdict === 'valid') return report('valid')
    if (judged.verdict === 'unknown') return report('unknown', `seed ${seed} is undecided: ${judged.summary}`)
    throw world.failure(new BrokenInvariant(judged.broken, judged.summary))
  } catch (error) {
    return report('invalid', String(error instanceof Error ? error.message : error), brokenBy(error))
  }
}

/**
 * Crashes a node after it has installed a snapshot but before it has reset its log. That window lasts for one disk
 * sync, so random crashes rarely hit it. The result is an `Invariant` only so that it receives the `installed` event.
 */
function crashAfterInstall(
  world: Simulation,
  nemesis: Nemesis,
  cluster: SimulatedCluster,
  scenario: Scenario,
): Invariant {
  const random = world.random.fork('crash after install')
  return {
    name: 'crash after install',
    installed(id) {
      const delayMs = scenario.faults.disk.syncLatencyMs.max * random.next()
      if (random.chance(scenario.crashAfterInstall))
        nemesis.crashSoon(cluster.nodes[id - 1]!.process, delayMs)
    },
  }
}

/** The liveness phase: with all faults repaired, every client must get responses and all nodes must converge. */
function* live(
  world: Simulation,
  cluster: SimulatedCluster,
  operator: Operator,
  load: SeedLoad,
  churn: Churn,
): Generator<Wait, void, boolean> {
  world.note('liveness phase')
  const all = [...load.clients, ...churn.expiryClients]
  const before = all.map(({ completed }) => completed)
  const progressed = () => all.every(({ completed }, i) => completed > before[i]! + 1)
  if (!(yield { world, until: progressed, withinMs: LIVENESS_MS_MAX })) {
    const stuck = all.flatMap(({ completed, name }, i) => (completed > before[i]! + 1 ? [] : [name]))
    throw world.failure(
      new BrokenInvariant('liveness', `all faults are healed, but ${stuck.join(', ')} received no responses`),
    )
  }
  load.end()
  churn.end()
  // Also wait until every node has removed all leases, because an expired lease may be removed only by a later log
  // entry.
  const hasNoLeases = () => cluster.alive.every(({ node }) => node!.groups[0]!.stateMachine.leaseCount === 0)
  const isSame = () =>
    load.isOver && cluster.isConverged && operator.isSettled && churn.isOver && hasNoLeases()
  for (let extensions = 0; ;) {
    const { finalProgress } = load
    if (yield { world, until: isSame, withinMs: load.endWithinMs }) break
    if (load.finalProgress > finalProgress) continue
    // A watcher with a tiny flow-control window gets only a few changes per round trip, so it may need more time.
    if (churn.isCatchingUp && extensions++ < CATCH_UP_EXTENSIONS_MAX) continue
    const what = !operator.isSettled
      ? 'not all healthy nodes can be made voters'
      : (churn.unfinished ?? 'the nodes do not converge to the same state, or they keep expired leases')
    throw world.failure(new BrokenInvariant('liveness', `all faults are healed, but ${what}`))
  }
  compareStates(world, cluster, churn)
}

function* comeToRest(world: Simulation, cluster: SimulatedCluster): Generator<Wait, void, boolean> {
  const untilMs = world.nowMs + REST_MS_MAX
  for (;;) {
    // A node can be down even after the fault phase, because the simulated storage still fails flushes at random, and
    // each failure restarts the node.
    const nodes = cluster.alive.flatMap(({ node }) => node ?? [])
    const unrest = nodes.length < cluster.alive.length ? 'a node is down' : pendingPartitionWork(nodes)
    if (unrest === undefined) return
    if (world.nowMs >= untilMs)
      throw world.failure(
        new BrokenInvariant('partition splits and moves finish', `all faults are healed, but ${unrest}`),
      )
    yield { world, until: () => false, withinMs: 1_000 }
  }
}

/** Asserts that all nodes hold exactly the committed state. */
function compareStates(world: Simulation, cluster: SimulatedCluster, { truth, wrongCopy }: Churn): void {
  if (wrongCopy !== undefined)
    throw world.failure(new BrokenInvariant('listed rows plus watched changes match the store', wrongCopy))
  const { rows } = truth.expected
  for (const { id, node } of cluster.alive) {
    const { stateMachine, appliedIndex, table } = node!.groups[0]!
    const differs = (what: string) =>
      world.failure(new BrokenInvariant('convergence', `on node ${id} ${what}`))
    let count = 0
    for (const row of table.scan(userRowKey(utf8('')), undefined)) {
      const key = keyText(row.key.subarray(1))
      const expected = rows.get(key)
      const { value, version } = stateMachine.get(row.key.subarray(1))
      const found = `${value === undefined ? 'absent' : text(value)} (version ${version})`
      if (expected?.version !== version || expected.value !== text(value!))
        throw differs(`${key} is ${found}, committed was ${expected?.value} (version ${expected?.version})`)
      count++
    }
    if (count !== rows.size) throw differs(`there are ${count} rows instead of ${rows.size}`)
    if (stateMachine.leaseCount > 0)
      throw differs(`there are ${stateMachine.leaseCount} leases, although all have ended`)
    truth.compareFeed(id, appliedIndex, stateMachine.feed)
  }
}

function replayCommand(
  seed: number,
  { nodeCount, faultPhaseMs, without = [], workload }: ScenarioOptions,
): string {
  const isUsual = faultPhaseMs === scenarioDefaults.faultPhaseMs
  const seconds = isUsual ? '' : ` --seconds ${faultPhaseMs / 1_000}`
  const left = without.length === 0 ? '' : ` --without ${without.join(',')}`
  const load = workload === undefined ? '' : ` --workload ${workload}`
  return `npx dure simulate${load} --seed ${seed} --nodes ${nodeCount}${seconds}${left}`
}

/** Returns the name of the violated invariant, or the message of the failed assertion. */
export function brokenBy(error: unknown): string {
  const cause = error instanceof SimulationError ? error.cause : error
  if (cause instanceof BrokenInvariant) return cause.invariant
  return messageOf(cause)
}

export function marksSince(before: ReadonlyMap<MarkName, number>): Partial<Record<MarkName, number>> {
  const marks: Partial<Record<MarkName, number>> = {}
  for (const [name, count] of markCounts()) {
    const passed = count - before.get(name)!
    if (passed > 0) marks[name] = passed
  }
  return marks
}
