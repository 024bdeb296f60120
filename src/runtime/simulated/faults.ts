import type { SeededRandom } from '../seeded-random.ts'

export interface Span {
  readonly min: number
  readonly max: number
}

/** The faults that a simulation may inject. 0 switches a fault off, and `noFaults()` switches all of them off. */
export interface FaultPlan {
  readonly network: NetworkFaults
  readonly disk: DiskFaults
  readonly process: ProcessFaults
  readonly clock: ClockFaults
}

export interface NetworkFaults {
  /** Each link draws its base delay from this range, once. */
  readonly delayMs: Span
  /**
   * Each link draws its bandwidth from this range, once for each direction. By default, bytes take no time. A message
   * waits for those that were sent before it, and `send` returns `full` while 32 MiB are in flight.
   */
  readonly bandwidthBytesPerSecond?: Span
  /** The maximum extra delay per message. Most messages get only a small part of it. */
  readonly jitterMs: number
  /** The probability that a message is lost. */
  readonly lossProbability: number
  /** The probability that a message arrives twice. */
  readonly duplicateProbability: number
  /** The probability that a message overtakes or falls behind others, by up to `reorderMs`. At 0, order is kept. */
  readonly reorderProbability: number
  /** The maximum extra delay of a reordered message. */
  readonly reorderMs: number
  /** The mean interval between network partitions of random shape. */
  readonly partitionEveryMs: number
  /** How long a partition lasts. */
  readonly partitionForMs: Span
  /** The mean interval between clogs, in which one direction of a link delays all messages for a while. */
  readonly clogEveryMs: number
  /** How long a clog lasts. */
  readonly clogForMs: Span
}

export interface DiskFaults {
  /** How long a read takes. */
  readonly readLatencyMs: Span
  /** How long a write takes. */
  readonly writeLatencyMs: Span
  /** How long a sync takes. */
  readonly syncLatencyMs: Span
  /** Whether a crash loses some or all unsynced data. If false, only the process crashes, not the machine. */
  readonly loseUnsynced: boolean
  /** Whether a crash keeps or loses each 512-byte sector of unsynced writes independently (torn writes). */
  readonly tear: boolean
  /** The probability that a sync fails. */
  readonly syncErrorProbability: number
  /** The probability that a sync stalls the disk: the sync and all later requests are delayed for `stallMs`. */
  readonly stallProbability: number
  /** How long a stall lasts. */
  readonly stallMs: Span
  /** Writes that exceed this capacity fail with `full`. */
  readonly capacityBytes: number
  /** The probability that a read permanently flips one bit of the data that it reads. */
  readonly readCorruptionProbability: number
  /** The probability that a write lands on the wrong sector of the same file. */
  readonly misdirectedWriteProbability: number
  /** The probability that a write never reaches the disk, although the write and its sync report success. */
  readonly lostWriteProbability: number
  /**
   * The maximum number of processes per simulation whose disks may suffer bit flips, misdirected writes or lost writes,
   * so that enough intact replicas survive for the protocol's guarantees.
   */
  readonly damagedProcessesMax: number
}

export interface ProcessFaults {
  /** The mean interval between crashes of a random process. */
  readonly crashEveryMs: number
  /** How long a crashed process stays down. */
  readonly downForMs: Span
  /** The mean interval between pauses of a random process. */
  readonly pauseEveryMs: number
  /** How long a pause lasts. */
  readonly pauseForMs: Span
  /** The maximum number of processes that are down or paused at once. */
  readonly disturbedMax: number
}

export interface ClockFaults {
  /** The maximum initial offset of a wall clock. */
  readonly offsetMsMax: number
  /** The maximum drift of a clock, including the monotonic one, in parts per million. */
  readonly driftPpmMax: number
  /** The mean interval between wall clock jumps, in either direction. */
  readonly jumpEveryMs: number
  /** The maximum size of a jump. */
  readonly jumpMsMax: number
}

/** Returns a fault plan with all faults off and the latencies of a healthy network and disk. */
export function noFaults(): FaultPlan {
  return {
    network: {
      delayMs: { min: 0.1, max: 0.5 },
      jitterMs: 0.2,
      lossProbability: 0,
      duplicateProbability: 0,
      reorderProbability: 0,
      reorderMs: 0,
      partitionEveryMs: 0,
      partitionForMs: { min: 0, max: 0 },
      clogEveryMs: 0,
      clogForMs: { min: 0, max: 0 },
    },
    disk: {
      readLatencyMs: { min: 0.02, max: 0.1 },
      writeLatencyMs: { min: 0.01, max: 0.05 },
      syncLatencyMs: { min: 0.1, max: 1 },
      loseUnsynced: false,
      tear: false,
      syncErrorProbability: 0,
      stallProbability: 0,
      stallMs: { min: 0, max: 0 },
      capacityBytes: Number.POSITIVE_INFINITY,
      readCorruptionProbability: 0,
      misdirectedWriteProbability: 0,
      lostWriteProbability: 0,
      damagedProcessesMax: 0,
    },
    process: {
      crashEveryMs: 0,
      downForMs: { min: 0, max: 0 },
      pauseEveryMs: 0,
      pauseForMs: { min: 0, max: 0 },
      disturbedMax: 0,
    },
    clock: { offsetMsMax: 0, driftPpmMax: 0, jumpEveryMs: 0, jumpMsMax: 0 },
  }
}

export interface SwarmLimits {
  /**
   * The maximum number of processes whose disks may suffer bit flips, misdirected writes and lost writes. These faults
   * are enabled only if it is above 0.
   */
  readonly damagedProcessesMax?: number
  /** The maximum number of processes that are down or paused at once (default 1). */
  readonly disturbedMax?: number
}

/**
 * A random subset of all faults, each at a random strength. A fault that is always on can mask a bug that another would
 * reveal ("swarm testing", Groce et al., 2012).
 */
export function swarmFaults(random: SeededRandom, limits: SwarmLimits = {}): FaultPlan {
  const sometimes = (strength: () => number): number => {
    // Draw the strength even if the fault is off, so that toggling one fault does not change the random numbers of
    // others.
    const on = random.next() < 0.5
    const value = strength()
    return on ? value : 0
  }
  const calm = noFaults()
  const slow = random.next() < 0.3
  const damage = limits.damagedProcessesMax ?? 0
  return {
    network: {
      delayMs: slow ? { min: 1, max: 40 } : calm.network.delayMs,
      jitterMs: random.between(0.1, slow ? 20 : 2),
      lossProbability: sometimes(() => random.between(0.001, 0.3) * random.next()),
      duplicateProbability: sometimes(() => random.between(0.001, 0.3)),
      reorderProbability: sometimes(() => random.between(0.01, 0.3)),
      reorderMs: random.between(1, 100),
      partitionEveryMs: sometimes(() => random.between(5_000, 20_000)),
      partitionForMs: { min: 100, max: random.between(500, 8_000) },
      clogEveryMs: sometimes(() => random.between(3_000, 20_000)),
      clogForMs: { min: 50, max: random.between(100, 3_000) },
    },
    disk: {
      ...calm.disk,
      syncLatencyMs: { min: 0.1, max: random.between(0.3, 15) },
      loseUnsynced: true,
      tear: random.next() < 0.8,
      syncErrorProbability: sometimes(() => random.between(0.00001, 0.0005)),
      stallProbability: sometimes(() => random.between(0.0001, 0.005)),
      stallMs: { min: 50, max: random.between(200, 3_000) },
      readCorruptionProbability: sometimes(() => random.between(0.0001, 0.05)),
      misdirectedWriteProbability: sometimes(() => random.between(0.00001, 0.001)),
      lostWriteProbability: sometimes(() => random.between(0.00001, 0.001)),
      damagedProcessesMax: damage,
    },
    process: {
      crashEveryMs: sometimes(() => random.between(3_000, 20_000)),
      downForMs: { min: 10, max: random.between(100, 8_000) },
      pauseEveryMs: sometimes(() => random.between(4_000, 20_000)),
      pauseForMs: { min: 20, max: random.between(100, 6_000) },
      disturbedMax: limits.disturbedMax ?? 1,
    },
    clock: {
      offsetMsMax: sometimes(() => random.between(10, 60_000)),
      driftPpmMax: sometimes(() => random.between(10, 2_000)),
      jumpEveryMs: sometimes(() => random.between(5_000, 20_000)),
      jumpMsMax: random.between(100, 120_000),
    },
  }
}
