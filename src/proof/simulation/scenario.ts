import type { NodeOptions } from '../../cluster/node/options/node-options.ts'
import {
  type StateMachineBounds,
  stateMachineBounds,
} from '../../cluster/node/state-machine/state-machine.ts'
import { PROTOCOL_VERSION_MIN } from '../../cluster/wire/protocol-version.ts'
import { raftDefaults } from '../../protocols/raft/config.ts'
import { SeededRandom } from '../../runtime/seeded-random.ts'
import { type FaultPlan, type Span, swarmFaults } from '../../runtime/simulated/faults.ts'
import { drawChurn } from './churn/draw-churn.ts'
import type { ExpiryPlan } from './churn/expiry-client.ts'
import type { WatcherPlan } from './churn/watching-process.ts'
import { type FaultKind, type ScenarioOptions, scenarioDefaults } from './scenario-options.ts'

/** Everything that one seed decides before its run begins. */
export interface Scenario {
  readonly seed: number
  readonly nodeCount: number
  readonly clientCount: number
  readonly faultPhaseMs: number
  /**
   * The minimum numbers of operations and faults. The fault phase is extended until they are reached, up to
   * `faultPhaseMsMax`.
   */
  readonly atLeast: Minimum
  /** The upper limit to which the fault phase may be extended. */
  readonly faultPhaseMsMax: number
  readonly faults: FaultPlan
  /** The probability of crashing a node that has just installed a snapshot, before its log is reset. */
  readonly crashAfterInstall: number
  readonly keyCount: number
  readonly thinkMs: number
  readonly raft: NonNullable<NodeOptions['raft']>
  readonly storage: NonNullable<NodeOptions['storage']>
  readonly tablesFail: boolean
  /**
   * If set, the nodes start with this older protocol version, as an earlier release would, and each upgrades when it
   * first restarts. See `ClusterPlan`.
   */
  readonly firstProtocolVersion: number | undefined
  /**
   * Whether half of the clients are pinned: each sends all its requests to one node, even if that node is not the
   * leader.
   */
  readonly hasPinnedClients: boolean
  readonly operator: OperatorPlan
  readonly hardware: HardwarePlan
  /** The probability of a crash at each critical moment (a vote, an election, a log truncation). */
  readonly ambushProbability: number
  /** The probability that a candidate's votes are delayed until it may have campaigned again. */
  readonly lateVotesProbability: number
  readonly watchers: readonly WatcherPlan[]
  readonly expiry: ExpiryPlan
}

/**
 * How often the simulated operator transfers leadership and changes the membership. An interval of 0 disables the
 * action.
 */
export interface OperatorPlan {
  readonly transferEveryMs: number
  readonly membershipEveryMs: number
  /** The probability that a leader is partitioned from its peers during a leadership transfer. */
  readonly cutOffProbability: number
}

/** The machine faults. A value of 0 disables a fault. */
export interface HardwarePlan {
  readonly hangEveryMs: number
  readonly hangForMs: Span
  /** The time at which one machine is stopped, and restarted with an empty disk. */
  readonly wipeAtMs: number
  /** The time at which one bit is flipped in the synced part of one node's write-ahead log. */
  readonly rotAtMs: number
}

export interface Minimum {
  readonly operations: number
  readonly crashes: number
  readonly partitions: number
  readonly diskFaults: number
}

/** The minimum numbers of operations and faults in a run whose fault phase lasts at least a minute. */
export const standingMinimum: Minimum = { operations: 1_000, crashes: 3, partitions: 2, diskFaults: 1 }

/**
 * The largest simulated jump of a wall clock. It exceeds the idle timeout of client sessions, so they would expire if
 * the replicated log's clock wrongly followed the jump.
 */
const LEAP_MS_MAX = 2 * 60 * 60_000

/**
 * Generates a random scenario from a seed. Besides the faults and their intensity, it randomizes Dure's tuning
 * parameters (as FoundationDB does with its knobs), because the default values could hide bugs. Every scenario has
 * crashes, partitions and disk faults; other faults vary by seed.
 */
export function drawScenario(seed: number, options: ScenarioOptions = scenarioDefaults): Scenario {
  const off: readonly FaultKind[] = [
    ...(options.without ?? []),
    ...(options.workload === undefined ? [] : (['watch', 'lease'] as const)),
  ]
  const random = new SeededRandom(seed).fork('scenario')
  const clientCount = random.integer(4, 24)
  // Occasionally use long timeouts, which give a deposed leader more time to act before it notices.
  const electionTimeoutMs = random.next() < 0.8 ? random.integer(150, 600) : random.integer(600, 2_000)
  const small = random.next() < 0.7
  const durableProgressTimeoutMs = new SeededRandom(seed).fork('hang').integer(2_000, 5_000)
  const isOff = (kind: FaultKind): boolean => options.without?.includes(kind) ?? false
  const faults = without(
    eventful(swarmFaults(random, { disturbedMax: random.integer(1, 2) }), random),
    options.without ?? [],
  )
  // In some runs, compact the log constantly, so that even a node that is down only briefly needs a snapshot to catch
  // up.
  const cutsAllTheTime = random.next() < 0.3
  // Wipe or corrupt a node only in clusters of three or more. Replacing that node needs a majority of the others, which
  // a smaller cluster does not have.
  const mayLoseOne = options.nodeCount > 2
  const mishaps = drawMishaps(
    new SeededRandom(seed).fork('mishaps'),
    options.faultPhaseMs,
    durableProgressTimeoutMs,
    mayLoseOne ? off : [...off, 'wipe', 'rot'],
  )
  return {
    seed,
    nodeCount: options.nodeCount,
    clientCount,
    faultPhaseMs: options.faultPhaseMs,
    atLeast: minimum(options, isOff),
    faultPhaseMsMax: 4 * options.faultPhaseMs,
    faults,
    crashAfterInstall: isOff('crash') ? 0 : 0.3,
    keyCount: 2 * random.integer(2, 8),
    thinkMs: (clientCount / options.operationsPerSecond) * 1_000,
    raft: {
      electionTimeoutMs,
      heartbeatIntervalMs: Math.floor(electionTimeoutMs / random.integer(3, 8)),
      appendBytesMax: small ? random.integer(512, 4_096) : raftDefaults.appendBytesMax,
      inflightMessagesMax: random.integer(2, 64),
      inflightBytesMax: small ? random.integer(2_048, 65_536) : raftDefaults.inflightBytesMax,
      uncommittedBytesMax: small ? random.integer(2_048, 65_536) : raftDefaults.uncommittedBytesMax,
      durableProgressTimeoutMs,
      ...drawBatching(new SeededRandom(seed).fork('batching')),
    },
    storage: {
      flushBytesMax: small ? Math.round(512 * 64 ** random.next()) : 1 << 20,
      flushIntervalMs: cutsAllTheTime ? random.integer(100, 1_000) : random.integer(200, 10_000),
      logKeepBytes: cutsAllTheTime ? 0 : small ? random.integer(0, 8_192) : 1 << 18,
      segmentBytes: small ? random.integer(4_096, 65_536) : 1 << 20,
      compareIntervalMs: new SeededRandom(seed).fork('compare').integer(500, 20_000),
      stateMachine: drawBounds(new SeededRandom(seed).fork('bounds')),
    },
    firstProtocolVersion:
      new SeededRandom(seed).fork('upgrade').next() < 0.3 ? PROTOCOL_VERSION_MIN : undefined,
    tablesFail: !off.includes('disk'),
    ...drawChurn(new SeededRandom(seed).fork('churn'), off),
    // Pin clients to a node only if no node will lose its data, because a client pinned to that node would never get a
    // response again.
    hasPinnedClients: mishaps.hardware.wipeAtMs + mishaps.hardware.rotAtMs === 0,
    ...mishaps,
  }
}

/**
 * Randomly chooses the time windows in which a Raft leader batches entries. Simulated clients are too slow to trigger
 * much batching with the default windows, so half of the seeds use longer ones.
 */
const drawBatching = (random: SeededRandom): Scenario['raft'] =>
  random.chance(0.5) ? {} : { hedgeIntervalMs: random.integer(5, 40), lingerMs: random.integer(2, 30) }

/** The lower bound for the randomly chosen capacity of the change feed. The commits of some workloads are larger. */
const FEED_BYTES_MIN = 8_192

/**
 * Randomly chooses the state machine's limits: change feed size, expiries per log entry and session idle timeout. It
 * favours small values, because a run of a few minutes would never reach the defaults. (Injected clock jumps do not
 * help, because the replicated clock ignores them.)
 */
function drawBounds(random: SeededRandom): StateMachineBounds {
  const hasSmallFeed = random.next() < 0.7
  return {
    feed: {
      bytesMax: hasSmallFeed ? random.integer(FEED_BYTES_MIN, 65_536) : stateMachineBounds.feed.bytesMax,
      entriesMax: hasSmallFeed ? random.integer(20, 1_000) : stateMachineBounds.feed.entriesMax,
      blockBytes: random.integer(256, 8_192),
    },
    expiredPerEntryMax: random.next() < 0.5 ? random.integer(1, 2) : random.integer(3, 16),
    sessionIdleMsMax: random.next() < 0.5 ? random.integer(500, 5_000) : 10 * 60_000,
  }
}

/**
 * Draws the operator's actions, the hardware faults, and the probabilities of targeted crashes and delayed votes.
 * Random numbers are consumed even for faults that are switched off, so that switching one off does not change the
 * others.
 */
function drawMishaps(
  random: SeededRandom,
  faultPhaseMs: number,
  durableProgressTimeoutMs: number,
  off: readonly FaultKind[],
): Pick<Scenario, 'operator' | 'hardware' | 'ambushProbability' | 'lateVotesProbability'> {
  const sometimes = (kind: FaultKind, probability: number, strength: number): number =>
    random.next() < probability && !off.includes(kind) ? strength : 0
  const wipeAtMs = sometimes('wipe', 0.2, random.between(0.1, 0.6) * faultPhaseMs)
  const rotAtMs = sometimes('rot', 0.4, random.between(0.1, 0.6) * faultPhaseMs)
  return {
    operator: {
      transferEveryMs: sometimes('transfer', 0.6, random.between(1_000, 10_000)),
      membershipEveryMs: sometimes('membership', 0.5, random.between(1_000, 10_000)),
      cutOffProbability: sometimes('partition', 0.7, random.between(0.3, 0.9)),
    },
    hardware: {
      hangEveryMs: sometimes('hang', 0.4, random.between(8_000, 30_000)),
      hangForMs: { min: 0.5 * durableProgressTimeoutMs, max: 3 * durableProgressTimeoutMs },
      wipeAtMs,
      rotAtMs: wipeAtMs === 0 ? rotAtMs : 0,
    },
    ambushProbability: sometimes('crash', 0.7, random.between(0.01, 0.3)),
    lateVotesProbability: sometimes('partition', 0.5, random.between(0.05, 0.5)),
  }
}

/**
 * The minimum numbers of operations and faults that a run must reach. They are 0 for a fault that is switched off, and
 * for a run shorter than a minute.
 */
function minimum({ faultPhaseMs }: ScenarioOptions, isOff: (kind: FaultKind) => boolean): Minimum {
  if (faultPhaseMs < 60_000) return { operations: 0, crashes: 0, partitions: 0, diskFaults: 0 }
  const { operations, crashes, partitions, diskFaults } = standingMinimum
  return {
    operations,
    crashes: isOff('crash') ? 0 : crashes,
    partitions: isOff('partition') ? 0 : partitions,
    diskFaults: isOff('disk') ? 0 : diskFaults,
  }
}

/**
 * Adjusts a fault plan so that it always has crashes, partitions and disk stalls. Some plans also get clock jumps that
 * are longer than any expiry time.
 */
function eventful(plan: FaultPlan, random: SeededRandom): FaultPlan {
  const leaps = random.next() < 0.3
  const leapEveryMs = random.between(4_000, 12_000)
  return {
    ...plan,
    network: {
      ...plan.network,
      partitionEveryMs: plan.network.partitionEveryMs || random.between(5_000, 15_000),
    },
    process: { ...plan.process, crashEveryMs: plan.process.crashEveryMs || random.between(3_000, 10_000) },
    disk: { ...plan.disk, stallProbability: plan.disk.stallProbability || random.between(0.0005, 0.005) },
    clock: leaps ? { ...plan.clock, jumpEveryMs: leapEveryMs, jumpMsMax: LEAP_MS_MAX } : plan.clock,
  }
}

function without(plan: FaultPlan, kinds: readonly FaultKind[]): FaultPlan {
  let { network, process, disk, clock } = plan
  for (const kind of kinds) {
    switch (kind) {
      case 'crash':
        process = { ...process, crashEveryMs: 0 }
        break
      case 'pause':
        process = { ...process, pauseEveryMs: 0 }
        break
      case 'partition':
        network = { ...network, partitionEveryMs: 0, clogEveryMs: 0 }
        break
      case 'loss':
        network = { ...network, lossProbability: 0 }
        break
      case 'duplicate':
        network = { ...network, duplicateProbability: 0 }
        break
      case 'reorder':
        network = { ...network, reorderProbability: 0 }
        break
      case 'disk':
        disk = { ...disk, loseUnsynced: false, tear: false, syncErrorProbability: 0, stallProbability: 0 }
        break
      case 'clock':
        clock = { ...clock, offsetMsMax: 0, driftPpmMax: 0, jumpEveryMs: 0 }
        break
      case 'transfer':
      case 'membership':
      case 'hang':
      case 'wipe':
      case 'rot':
      case 'watch':
      case 'lease':
        // These kinds are not part of a `FaultPlan`. `drawMishaps` and `drawChurn` switch them off.
        break
    }
  }
  return { network, process, disk, clock }
}
