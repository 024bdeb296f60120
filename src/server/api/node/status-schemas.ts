import * as z from 'zod'
import type { NodeStatus } from '../../../cluster/wire/node-status.ts'
import { warningKinds } from '../../alerts/warning-kinds.ts'
import type { JsonOf } from '../../transport/json-of.ts'
import { count } from '../schemas.ts'

export const nodeNumber = z.int().min(1)

export const member = z.object({
  node_id: nodeNumber,
  role: z.enum(['voter', 'learner']),
  peer_address: z.string(),
  http_address: z.string().meta({ description: 'Empty if unknown.' }),
  match_index: count
    .nullable()
    .meta({ description: 'The last entry that the member is known to have. Null except on the leader.' }),
  zone: z.string().nullable(),
  down: z.boolean().meta({ description: 'The leader has not heard from it for a few seconds.' }),
  dead: z.boolean().meta({ description: 'It was down for `--dead-after`.' }),
})

const keyShare = z.enum(['all', 'some', 'none'])

const progress = z.object({ done: count, total: count, unit: z.enum(['partitions', 'replicas', 'steps']) })

const keyspace = z.object({
  name: z.string(),
  kind: z.enum(['system', 'split', 'primary', 'quorum', 'counter', 'set']),
  state: z.enum(['healthy', 'under-replicated', 'unavailable']),
  replicas: count.meta({
    description: 'Replicas on live nodes that have caught up, for the key that has the fewest.',
  }),
  configured_replicas: count,
  rebuild: progress.nullable().meta({ description: 'Null unless missing replicas are being rebuilt.' }),
  survives_zone_loss: z.boolean().nullable().meta({ description: 'Null if no node has a zone.' }),
  warning: z.string().nullable().meta({ description: 'What is wrong and what to do. Null if healthy.' }),
  serves: z
    .object({ writes: keyShare, reads: keyShare, eventual_reads: keyShare })
    .meta({ description: 'The keys for which each kind of call succeeds, for a client of this node.' }),
  background: z
    .object({
      rebalance: progress
        .optional()
        .meta({ description: 'Moves in the whole cluster, unless `rebuild` reports them.' }),
      hints: count.optional().meta({ description: 'Leaderless keys that this node holds for other nodes.' }),
      handoff_percent: count.optional(),
      repair_percent: count.optional(),
    })
    .optional()
    .meta({ description: 'It and each of its fields are present only while there is such work.' }),
})

const warning = z.object({
  kind: z
    .string()
    .meta({ description: `One of ${Object.keys(warningKinds).join(', ')}. Later releases may add more.` }),
  node: nodeNumber.nullable().meta({ description: 'The affected node. Null for the whole cluster.' }),
  subject: z.string().meta({ description: "A certificate's file, a link as `keyspace/cluster`, or empty." }),
  value: z.number().meta({ description: 'Seconds, bytes or a count, depending on the kind.' }),
  message: z.string().meta({ description: 'What is wrong and what to do.' }),
})

const laggingReplica = z.object({
  node: nodeNumber,
  keyspace: z.string().meta({ description: '`+system` for the main log.' }),
  behind: count.nullable().meta({ description: 'How much the replica lacks. Null while that is not known.' }),
  unit: z
    .enum(['entries', 'keys'])
    .meta({ description: 'Log entries, or for a leaderless keyspace an estimate of the keys.' }),
  partitions: z
    .array(count)
    .optional()
    .meta({ description: 'The partitions of a split keyspace that are behind.' }),
  snapshot_bytes: count
    .optional()
    .meta({ description: 'The bytes received so far, while a snapshot arrives.' }),
  stalled_seconds: count.meta({ description: 'The time since the replica last made progress.' }),
})

export const nodeStatus = z.object({
  node_id: nodeNumber,
  cluster_id: z.string(),
  zone: z.string().optional(),
  state: z.enum(['leader', 'candidate', 'follower']),
  term: count,
  cluster_size: count,
  leader_id: nodeNumber.nullable(),
  commit_index: count,
  applied_index: count,
  durable_index: count.meta({
    description: 'The last entry that is durable in the table. The log is not truncated beyond it.',
  }),
  last_index: count,
  log_bytes: count,
  groups: count,
  sessions: count,
  leases: count,
  unreachable: z.array(nodeNumber).meta({ description: 'Members that this node has no connection to.' }),
  slow: z.array(nodeNumber).optional().meta({
    description:
      'Members that decline to lead because they are much slower than their peers. Absent if there are none.',
  }),
  not_admitted: z.string().optional().meta({
    description:
      'Present until the cluster has admitted the new data directory of this node: what it waits for.',
  }),
  disk_hung: z.literal(true).optional().meta({
    description: 'Present while a write to the log of this node has been pending for five seconds.',
  }),
  members: z.array(member),
  version: z.string(),
  compared_index: count.meta({
    description:
      'The last log index at which the data of this node was verified to match the other replicas. 0 if none yet.',
  }),
  copies_differ: z.boolean().meta({
    description: 'The replicas have diverged, and no majority agrees on the data.',
  }),
  protocol_version: count.meta({
    description:
      'The protocol version that the cluster uses. It rises once every member supports a newer one.',
  }),
  protocol_version_max: count.meta({ description: 'The newest protocol version that this node supports.' }),
  store_format: count.optional().meta({
    description: 'The format of the stored rows. A node of 0.8.0 omits it, which means 8.',
  }),
  store_migrating: z.boolean().optional().meta({ description: '`dure migrate` has begun and not finished.' }),
  partitions: z
    .object({
      total: count.meta({ description: 'The number of partitions in the cluster.' }),
      kept: z.array(count).meta({ description: 'Partitions with a replica on this node.' }),
      led: z.array(count).meta({ description: 'Partitions that this node leads.' }),
      without_leader: z
        .array(count)
        .meta({ description: 'Partitions in `kept` for which this node knows no leader.' }),
    })
    .optional()
    .meta({ description: 'Omitted if no keyspace is split.' }),
  keyspaces: z
    .array(keyspace)
    .optional()
    .meta({ description: 'Keyspaces that were created with settings. Omitted if there are none.' }),
  system_group: keyspace.meta({ description: 'All other keyspaces, and jobs, topics and sagas.' }),
  maintenance: z.boolean().meta({ description: 'Self-healing is suspended.' }),
  warnings: z
    .array(warning)
    .optional()
    .meta({ description: 'Outages that this node foresees. Omitted if there are none.' }),
  catching_up: z
    .array(laggingReplica)
    .meta({ description: 'The replicas of this node and of other nodes that are catching up.' }),
}) satisfies z.ZodType<NodeStatus>

export const members = z.object({
  cluster_id: z.string(),
  leader_id: nodeNumber.nullable(),
  members: z.array(member.extend({ reachable: z.boolean() })),
})

export const membersOf = (status: NodeStatus): JsonOf<typeof members> => ({
  cluster_id: status.cluster_id,
  leader_id: status.leader_id,
  members: status.members.map((member) => ({
    ...member,
    reachable: !status.unreachable.includes(member.node_id),
  })),
})
