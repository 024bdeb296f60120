import * as z from 'zod'
import type { NodeStatus } from '../../../cluster/node/host/status.ts'
import type { DashboardState } from '../../../dashboard/api/dashboard-state.ts'
import type { TimelineJson } from '../../timeline/timeline-json.ts'
import type { Problem } from '../problem.ts'

/** The bodies of answers, for the document: what a client may rely on. Their types are those that the routes send. */

const count = z.int().min(0)
const nodeNumber = z.int().min(1)

export const problem: z.ZodType<Problem> = z.object({
  code: z
    .enum([
      ...['aborted', 'closed', 'compacted', 'comparison-failed', 'corrupt', 'data-directory', 'disk'],
      ...['forbidden', 'forgotten', 'internal', 'invalid', 'lease-lost', 'not-found', 'not-leader'],
      ...['overloaded', 'protocol', 'removed', 'session-expired', 'snapshot-expired', 'timeout', 'too-large'],
      ...['unavailable', 'unsupported', 'wrong-cluster'],
    ] as unknown as [Problem['code']])
    .meta({ description: 'Stable: programs may branch on it.' }),
  outcome: z.enum(['failed', 'unknown']).meta({
    description: 'failed: it did not and will not happen. unknown: it may have happened, or may happen yet.',
  }),
  message: z.string().meta({ description: 'What was asked, what was found, what to do.' }),
  retryable: z.boolean().meta({ description: 'The same request may succeed later.' }),
})

const member = z.object({
  node_id: nodeNumber,
  role: z.enum(['voter', 'learner']),
  peer_address: z.string(),
  http_address: z.string().meta({ description: 'Empty when nobody has told.' }),
  match_index: count.nullable().meta({ description: 'As the leader knows it; null on other nodes.' }),
})

export const nodeStatus = z.object({
  node_id: nodeNumber,
  cluster_id: z.string(),
  state: z.enum(['leader', 'candidate', 'follower']),
  term: count,
  cluster_size: count,
  leader_id: nodeNumber.nullable(),
  commit_index: count,
  applied_index: count,
  durable_index: count.meta({ description: 'Applied and durable in the table: the log is cut no further.' }),
  last_index: count,
  log_bytes: count,
  groups: count,
  sessions: count,
  leases: count,
  unreachable: z.array(nodeNumber).meta({ description: 'Members that this node has no connection to.' }),
  members: z.array(member),
  version: z.string(),
  compared_index: count.meta({
    description:
      'The last place of the log at which the rows of this node were found to be those of the others. 0 for none yet.',
  }),
  copies_differ: z.boolean().meta({
    description: 'Members hold different rows, and no majority says which are right.',
  }),
  protocol_version: count.meta({
    description: 'What the cluster uses. It is raised once every member knows more.',
  }),
  protocol_version_max: count.meta({ description: 'What this node knows.' }),
  partitions: z
    .object({
      total: count.meta({ description: 'Of the whole cluster.' }),
      kept: z.array(count).meta({ description: 'Those that have a copy on this node.' }),
      led: z.array(count).meta({ description: 'Those that this node leads.' }),
      without_leader: z
        .array(count)
        .meta({ description: 'Those of `kept` of which this node knows no leader.' }),
    })
    .optional()
    .meta({ description: 'Left out when no keyspace is split.' }),
  keyspaces: z
    .array(
      z.object({
        name: z.string(),
        replicas: count.meta({ description: 'Nodes that really store each key.' }),
        warning: z.string().nullable().meta({ description: 'Null if the keyspace has all its replicas.' }),
      }),
    )
    .optional()
    .meta({ description: 'Leaderless and primary keyspaces. Left out when there are none.' }),
}) satisfies z.ZodType<NodeStatus>

const momentMs = count.meta({ description: 'Milliseconds since 1970 by the clock of the node that answers.' })

const stateChange = z.object({
  at_ms: momentMs,
  state: z.enum(['leader', 'candidate', 'follower']),
  term: count,
  leader_id: nodeNumber.nullable(),
  voted_for: nodeNumber.nullable().meta({ description: 'Whom it voted for in this term.' }),
  unreachable: z.array(nodeNumber),
})

const secondStatistics = z.object({
  at_ms: momentMs,
  requests: count.meta({ description: 'Answered in this second.' }),
  failed: count.meta({ description: 'Answered with an error.' }),
  p50_ms: z.number().min(0),
  p99_ms: z.number().min(0),
  commit_index: count,
  applied_index: count,
})

const blockStatistics = z.object({
  at_ms: momentMs,
  jobs_waiting: count,
  dead_letters: count.meta({ description: 'Of queues and of groups of readers.' }),
  events_behind: count.meta({ description: 'Events that groups of readers have not done.' }),
  locks_held: count,
  locks_waited_for: count,
  sagas_open: count.meta({ description: 'Sagas that have not ended.' }),
  sagas_stuck: count,
  service_processes: count,
  open_breakers: count,
})

export const timeline = z.object({
  node_id: nodeNumber,
  now_ms: momentMs,
  states: z.array(stateChange).meta({ description: 'The first one is what the range began in.' }),
  seconds: z.array(secondStatistics),
  blocks: z
    .array(blockStatistics)
    .meta({ description: 'While this node led: all queues, topics and locks together.' }),
  lists: z
    .array(z.object({ at_ms: momentMs, changed: z.record(z.string(), z.string().nullable()) }))
    .optional()
    .meta({ description: 'The lists of blocks, packed. For the page alone: their form may change.' }),
  status: nodeStatus,
}) satisfies z.ZodType<TimelineJson>

export const copies = z.object({
  copies: z.array(
    z.object({ node: nodeNumber, version: count.nullable().meta({ description: 'Null for no such key.' }) }),
  ),
})

export const contents = z.object({
  items: z.array(z.record(z.string(), z.unknown())),
  hasMore: z.boolean(),
})

export const pastList = z.object({ list: z.object({ ...contents.shape, at_ms: momentMs }).nullable() })

export const placement = z.record(z.string(), z.unknown())

export const dashboard = z.object({
  now_ms: momentMs,
  began_ms: momentMs,
  round: count,
  cluster_id: z.string(),
  voters: z.array(nodeNumber),
  commands: z.object({ program: z.string(), where: z.string() }).nullable(),
  nodes: z.array(
    z.object({
      node: nodeNumber,
      http: z.string(),
      lives: z.array(
        z.object({
          at_ms: momentMs,
          life: z.enum(['starting', 'running', 'paused', 'dead', 'silent']),
          ending: z.string().optional(),
        }),
      ),
      states: z.array(stateChange),
      seconds: z.array(secondStatistics),
      blocks: z.array(blockStatistics),
      status: z.object({ log_bytes: count, version: z.string(), last_index: count }).nullable(),
    }),
  ),
}) satisfies z.ZodType<DashboardState>

export const health = z.object({ healthy: z.literal(true) })
export const ready = z.object({ ready: z.literal(true) })
export const notReady = z.object({ ready: z.literal(false), reason: z.string() })

const reachableMember = z.object({ ...member.shape, reachable: z.boolean() })

export const cluster = z.object({
  cluster_id: z.string(),
  cluster_size: count,
  leader_id: nodeNumber.nullable(),
  term: count,
  members: z.array(reachableMember),
})

export const members = z.object({
  cluster_id: z.string(),
  leader_id: nodeNumber.nullable(),
  members: z.array(reachableMember),
})
export const addedMember = z.object({
  node_id: nodeNumber,
  role: z.enum(['voter', 'learner']),
  peer_address: z.string(),
  http_address: z.string(),
})
export const promotedMember = z.object({ node_id: nodeNumber, role: z.literal('voter') })
export const removedMember = z.object({
  node_id: nodeNumber,
  role: z.null(),
  lost: z
    .array(
      z.object({
        keyspace: z.string(),
        kind: z.enum(['quorum', 'counter', 'set', 'primary', 'split']),
        extent: z.enum(['all', 'some-keys', 'recent-writes']),
      }),
    )
    .nullable()
    .meta({ description: 'Data that only this node may have had. Empty after a handover, null if unknown.' }),
  weakened: z
    .array(z.object({ keyspace: z.string(), replicas: count, warning: z.string() }))
    .meta({ description: 'Keyspaces that now have fewer replicas than they were created with.' }),
})

const version = count.meta({
  description: 'Of one key; a later write of it has a larger one. The ETag without quotes.',
})

export const written = z.object({ version })
export const appended = z.object({
  key: z
    .string()
    .meta({ description: 'Of the new row: the key that was appended to, then the number in 16 digits.' }),
  number: count.meta({ description: 'The last of the numbers that the value was given, from 1 on.' }),
  version,
})
export const removed = z.object({ existed: z.boolean() })

const encoding = z.literal('base64').optional().meta({ description: 'Only when it is not UTF-8.' })

export const page = z.object({
  rows: z.array(
    z.object({
      key: z.string(),
      key_encoding: encoding,
      value: z.string(),
      value_encoding: encoding,
      version,
    }),
  ),
  next: z.string().nullable().meta({ description: 'Give it back as `cursor`; null at the end.' }),
})

const leaseId = z.string().meta({ description: 'Opaque.' })

export const lease = z.object({
  id: leaseId,
  token: count.meta({ description: 'The fencing token: grows with every grant.' }),
  ttl_ms: count,
})
export const keptLease = z.object({ id: leaseId })

export const faults = z.object({
  blocked: z.array(nodeNumber),
  deaf_to: z.array(nodeNumber),
  mute_to: z.array(nodeNumber),
  peers: z.object({
    loss_probability: z.number().min(0).max(1),
    duplicate_probability: z.number().min(0).max(1),
    reorder_probability: z.number().min(0).max(1),
    delay_ms: z.number().min(0),
  }),
  delay_ms: z.number().min(0),
  disk_stall_ms: z.number().min(0),
})
