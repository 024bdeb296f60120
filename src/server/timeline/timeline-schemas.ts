import * as z from 'zod'

const count = z.int().min(0)
const nodeNumber = z.int().min(1)

export const momentMs = count.meta({ description: 'Unix milliseconds, by the clock of the responding node.' })

export const stateChange = z.object({
  at_ms: momentMs,
  state: z.enum(['leader', 'candidate', 'follower']),
  term: count,
  leader_id: nodeNumber.nullable(),
  voted_for: nodeNumber.nullable().meta({ description: 'The node that it voted for in this term.' }),
  unreachable: z
    .array(nodeNumber)
    .meta({ description: 'Members that are disconnected, or blocked by a fault.' }),
})

export const secondStatistics = z.object({
  at_ms: momentMs,
  requests: count.meta({ description: 'Requests completed in this second.' }),
  failed: count.meta({ description: 'Requests that failed.' }),
  p50_ms: z.number().min(0).meta({ description: 'Median latency, or 0 if there were no requests.' }),
  p99_ms: z.number().min(0),
  commit_index: count,
  applied_index: count,
})

export const blockStatistics = z.object({
  at_ms: momentMs,
  jobs_waiting: count,
  dead_letters: count.meta({ description: 'In all queues and consumer groups.' }),
  events_behind: count.meta({ description: 'Events that consumer groups have not processed.' }),
  locks_held: count,
  locks_waited_for: count,
  sagas_open: count.meta({ description: 'Sagas that have not ended.' }),
  sagas_stuck: count.meta({ description: 'Sagas that are stuck, including those that retry automatically.' }),
  service_processes: count.meta({ description: 'Registered service instances.' }),
  open_breakers: count,
  lower_bounds: z.array(z.string()).optional().meta({
    description:
      'The fields of jobs, events and sagas whose true value may be higher, because not all rows were read.',
  }),
})
