import { createRunKeyspace } from '../run-keyspace.ts'
import { session } from '../session/session.ts'
import type { Workload } from '../workload.ts'

const settings = { copy: 'quorum', copies: 3, write: 2, read: 2, conflicts: 'newest' } as const

/**
 * The strongest setting of a leaderless keyspace: reads and writes each use two of three replicas, so their quorums
 * overlap.
 */
export const overlap: Workload = {
  name: 'overlap',
  description:
    'a leaderless keyspace with overlapping quorums; no client reads anything older than it wrote or read before',
  plan({ prefix, workers }) {
    const keyspace = createRunKeyspace('overlap', prefix, settings)
    return { ...session.plan({ workers, prefix: keyspace.prefix }), prepare: keyspace.prepare }
  },
}
