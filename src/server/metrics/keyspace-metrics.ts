import type { PrimaryReplicaStatistics } from '../../cluster/node/replication/primary/primary-replica.ts'
import type { LeaderlessStatistics } from '../../cluster/node/replication/quorum/leaderless.ts'
import type { Metric } from './metric.ts'

/** What a node has of the keyspaces that are kept without a leader; nothing where there are none. */
export function keyspaceMetrics({ keyspaces, isMoving, members }: LeaderlessStatistics): Metric[] {
  if (keyspaces.length === 0) return []
  const moving = 'Whether copies move after a change of the members.'
  return [
    { name: 'dure_keyspace_moving', help: moving, kind: 'gauge', value: isMoving ? 1 : 0 },
    ...(['alive', 'suspect', 'dead'] as const).map(
      (state): Metric => ({
        name: 'dure_gossip_members',
        help: 'Other members that this node takes to be in a state, by gossip.',
        kind: 'gauge',
        value: members.filter(({ liveness }) => liveness === state).length,
        labels: { state },
      }),
    ),
    ...keyspaces.flatMap(({ name: keyspace, keys, bytes, repaired }): Metric[] => [
      {
        name: 'dure_keyspace_keys',
        help: 'Keys that this node has of a keyspace without a leader, deleted ones included.',
        kind: 'gauge',
        value: keys,
        labels: { keyspace },
      },
      {
        name: 'dure_keyspace_bytes',
        help: 'Bytes of these keys and their values.',
        kind: 'gauge',
        value: bytes,
        labels: { keyspace },
      },
      {
        name: 'dure_keyspace_repaired_total',
        help: 'Copies that this node found to be older than those of others, here or there, and replaced.',
        kind: 'counter',
        value: repaired,
        labels: { keyspace },
      },
    ]),
  ]
}

/** What a node knows of the keyspaces with a primary that it keeps; nothing where there are none. */
export const primaryMetrics = (found: readonly PrimaryReplicaStatistics[]): Metric[] =>
  found.flatMap(({ name: keyspace, isPrimary, epoch, copies }): Metric[] => [
    {
      name: 'dure_keyspace_primary',
      help: 'Whether this node is the primary of a keyspace that it keeps.',
      kind: 'gauge',
      value: isPrimary ? 1 : 0,
      labels: { keyspace },
    },
    {
      name: 'dure_keyspace_epoch',
      help: 'Grows by one with each primary of the keyspace, as far as this node has heard.',
      kind: 'gauge',
      value: epoch,
      labels: { keyspace },
    },
    ...copies
      .filter(({ state }) => state !== 'primary')
      .map(
        ({ node, behind }): Metric => ({
          name: 'dure_keyspace_behind_writes',
          help: 'Writes that a copy does not have yet. Told by the primary.',
          kind: 'gauge',
          value: behind,
          labels: { keyspace, copy: `${node}` },
        }),
      ),
  ])
