import { checkNames, type Names } from '../../foundation/check-names.ts'
import type { NodeId } from '../../foundation/ids.ts'

export interface RaftConfig {
  /** The id of this node. */
  readonly id: NodeId
  /**
   * The minimum time without hearing from a leader before a follower starts an election. The actual timeout is random,
   * up to twice this value.
   */
  readonly electionTimeoutMs: number
  /** The interval at which a leader sends heartbeats. */
  readonly heartbeatIntervalMs: number
  /**
   * If true, heartbeats are sent when the clock is at a multiple of the heartbeat interval. A node can then batch the
   * heartbeats of all its Raft groups into one message.
   */
  readonly alignsHeartbeats?: boolean
  /**
   * If true, a leader skips every other heartbeat while it has nothing to tell its followers. The election timeout
   * should then be at least eight heartbeat intervals.
   */
  readonly slowsIdleHeartbeats?: boolean
  /**
   * If set, a busy leader sends entries and read confirmations immediately to just enough followers for a quorum. The
   * other followers get them in batches at this interval.
   */
  readonly hedgeIntervalMs?: number
  /** Maximum data size of the entries in one append message. At least one entry is always sent. */
  readonly appendBytesMax: number
  /** Maximum number of unacknowledged append messages per follower. */
  readonly inflightMessagesMax: number
  /** Maximum data size of the unacknowledged append messages per follower. */
  readonly inflightBytesMax: number
  /** Maximum uncommitted data before a leader rejects proposals as `overloaded`. */
  readonly uncommittedBytesMax: number
  /** A leader steps down if its disk has not finished a write for this long (a hung disk). */
  readonly durableProgressTimeoutMs: number
  /** Returns a uniform random number in [0, 1). The simulator passes a seeded generator. */
  readonly random: () => number
  /**
   * If set, an external authority assigns terms and membership (primary-replica mode), and these quorum sizes replace
   * majorities. `toCommit` and `toElect` each compute a size from the number of voters. When `raft.wantsTerm` is true, the
   * host obtains a term and passes it in an `appointed` event.
   */
  readonly appointed?: QuorumSizes
}

/**
 * Quorum sizes for a number of voters. Commit and election quorums must intersect, or committed entries can be lost.
 */
export interface QuorumSizes {
  /** The number of voters needed to commit an entry, or to confirm leadership for a read. */
  readonly toCommit: (voters: number) => number
  readonly toElect: (voters: number) => number
}

/** Defaults for a local network, as used by `dure up`. */
export const raftDefaults = {
  electionTimeoutMs: 400,
  heartbeatIntervalMs: 50,
  appendBytesMax: 1 << 20,
  inflightMessagesMax: 64,
  inflightBytesMax: 8 << 20,
  uncommittedBytesMax: 64 << 20,
  durableProgressTimeoutMs: 5_000,
} as const

const required = { type: 'number', advice: 'pass a number, or spread raftDefaults into the config' } as const
const configNames: Names<RaftConfig> = {
  id: { type: 'number', advice: 'pass the id of this node, such as nodeId(1)' },
  electionTimeoutMs: required,
  heartbeatIntervalMs: required,
  alignsHeartbeats: 'boolean',
  slowsIdleHeartbeats: 'boolean',
  hedgeIntervalMs: 'number',
  appendBytesMax: required,
  inflightMessagesMax: required,
  inflightBytesMax: required,
  uncommittedBytesMax: required,
  durableProgressTimeoutMs: required,
  random: { type: 'function', advice: 'pass a function such as Math.random' },
  appointed: 'object',
}

/** Throws `invalid` for a setting that is unknown, missing or of the wrong type. */
export function checkConfig(config: RaftConfig): void {
  const omitted = Object.fromEntries(Object.keys(configNames).map((name) => [name, undefined]))
  checkNames('the config of Raft', { ...omitted, ...config }, configNames)
}
