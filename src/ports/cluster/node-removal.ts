import type { KeyspaceSettings } from './keyspace-settings.ts'
import type { PrimarySettings } from './primary-settings.ts'

/** The settings of a keyspace that has its own replication factor. */
export type ReplicatedSettings = KeyspaceSettings | PrimarySettings

/** Data of one keyspace that may have existed only on a removed node. */
export interface KeyspaceLoss {
  readonly keyspace: string
  readonly kind: 'quorum' | 'counter' | 'set' | 'primary' | 'split'
  /**
   * How much of the keyspace's data may be lost:
   * - `all`: the node had the only replica, and the keyspace starts empty.
   * - `some-keys`: the node had the only replica of its share of the keys, or its removal cost a partition its
   *   majority.
   * - `recent-writes`: other replicas exist, but may lack writes that were acknowledged without them.
   */
  readonly extent: 'all' | 'some-keys' | 'recent-writes'
}

/** A keyspace that has fewer replicas than it was created with. */
export interface WeakenedKeyspace {
  readonly keyspace: string
  readonly replicas: number
  readonly warning: string
}

/** The effect of a member's removal on the keyspaces. */
export interface Removal {
  /**
   * The keyspaces that may have lost data; empty if the node handed all its data over first. Null if unknown, because
   * an older version of Dure removed the node or many other removals have happened since.
   */
  readonly lost: readonly KeyspaceLoss[] | null
  readonly weakened: readonly WeakenedKeyspace[]
}

/**
 * The progress of moving a node's replicas to other nodes before it is removed. It covers leaderless and primary-replica
 * keyspaces.
 */
export interface Drain {
  /** The keyspaces whose data is still being moved off the node. The drain is complete when there are none. */
  readonly moving: readonly string[]
  /**
   * The keyspaces that stay on the node because they cannot be moved now. Every acknowledged write of these keyspaces
   * is already on another node.
   */
  readonly kept: readonly string[]
  readonly weakened: readonly WeakenedKeyspace[]
}

/**
 * The `retryAfterMs` value used when a member cannot be removed until an operator intervenes. It is longer than the
 * client's remaining timeout, so the client reports the error at once instead of retrying.
 */
export const OPERATOR_NEEDED_MS = 60_000

export const kindOf = (settings: ReplicatedSettings): KeyspaceLoss['kind'] =>
  settings.copy === 'primary' ? 'primary' : (settings.type ?? 'quorum')

const extents = {
  all: 'all keys',
  'some-keys': 'the keys that only this node stored',
  'recent-writes': 'any recent writes that no other node has received',
} as const

export const describeLoss = ({ keyspace, kind, extent }: KeyspaceLoss): string =>
  `${kind} keyspace ${keyspace}: ${kind === 'split' ? 'the keys of the partitions that are left without a majority' : extents[extent]}`

/**
 * Returns the settings with the replication factor and the quorums capped at `replicas`, the keyspace's actual number
 * of replicas.
 */
export function effectiveSettings(settings: ReplicatedSettings, replicas: number): ReplicatedSettings {
  const limit = (count: number): number => Math.min(count, replicas)
  const copies = limit(settings.copies)
  if (settings.copy === 'quorum') {
    return { ...settings, copies, write: limit(settings.write), read: limit(settings.read) }
  }
  const { acknowledge } = settings
  return { ...settings, copies, acknowledge: acknowledge === 'all' ? acknowledge : limit(acknowledge) }
}

/** Describes an under-replicated keyspace. Returns undefined if it has all the replicas that it was created with. */
export function underReplication(
  keyspace: string,
  settings: ReplicatedSettings,
  replicas: number,
): WeakenedKeyspace | undefined {
  if (replicas >= settings.copies) return undefined
  const asked = settings.copy === 'quorum' ? settings.write : settings.acknowledge
  const found = `keyspace ${keyspace} has only ${replicas} of ${settings.copies} replicas`
  const nodes = replicas === 1 ? '1 node' : `${replicas} nodes`
  const effect =
    asked !== 'all' && asked > replicas ? `, so writes are acknowledged by ${nodes} instead of ${asked}` : ''
  const missing = settings.copies - replicas
  const warning = `${found}${effect}: it needs ${missing} more ${missing === 1 ? 'node' : 'nodes'}`
  return { keyspace, replicas, warning }
}
