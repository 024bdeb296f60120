import type { PrimaryReplicaStatistics } from '../../cluster/node/replication/primary/replica-statistics.ts'
import type { LeaderlessStatistics } from '../../cluster/node/replication/quorum/leaderless.ts'
import type { Metric } from '../../metrics/metric.ts'

/** Metrics of this node's replicas of leaderless keyspaces. Empty if there are none. */
export function keyspaceMetrics({ keyspaces, isMoving, members }: LeaderlessStatistics): Metric[] {
  if (keyspaces.length === 0) return []
  const moving = '1 while replicas are moving after a membership change.'
  return [
    { name: 'dure_keyspace_moving', help: moving, kind: 'gauge', value: isMoving ? 1 : 0 },
    ...(['alive', 'suspect', 'dead'] as const).map(
      (state): Metric => ({
        name: 'dure_gossip_members',
        help: 'Other members in each state, according to gossip.',
        kind: 'gauge',
        value: members.filter(({ liveness }) => liveness === state).length,
        labels: { state },
      }),
    ),
    ...keyspaces.flatMap(({ name: keyspace, keys, bytes, repaired }): Metric[] => [
      {
        name: 'dure_keyspace_keys',
        help: 'Keys of a leaderless keyspace on this node, including tombstones.',
        kind: 'gauge',
        value: keys,
        labels: { keyspace },
      },
      {
        name: 'dure_keyspace_bytes',
        help: 'Bytes of keys and values of a leaderless keyspace on this node.',
        kind: 'gauge',
        value: bytes,
        labels: { keyspace },
      },
      {
        name: 'dure_keyspace_repaired_total',
        help: 'Stale replicas, on this node or others, that this node found and repaired.',
        kind: 'counter',
        value: repaired,
        labels: { keyspace },
      },
    ]),
  ]
}

/** Metrics of the primary-replica keyspaces that this node stores. Empty if there are none. */
export const primaryMetrics = (found: readonly PrimaryReplicaStatistics[]): Metric[] =>
  found.flatMap(({ name: keyspace, isPrimary, epoch, copies }): Metric[] => [
    {
      name: 'dure_keyspace_primary',
      help: '1 if this node is the primary of the keyspace.',
      kind: 'gauge',
      value: isPrimary ? 1 : 0,
      labels: { keyspace },
    },
    {
      name: 'dure_keyspace_epoch',
      help: 'The latest epoch that this node knows. It increases by one with each new primary.',
      kind: 'gauge',
      value: epoch,
      labels: { keyspace },
    },
    ...copies
      .filter(({ state }) => state !== 'primary')
      .map(
        ({ node, behind }): Metric => ({
          name: 'dure_keyspace_behind_writes',
          help: 'Writes that a replica does not have yet. Reported by the primary.',
          kind: 'gauge',
          value: behind,
          labels: { keyspace, copy: `${node}` },
        }),
      ),
  ])
