import { casRegister } from '../register/register.ts'
import { createRunKeyspace } from '../run-keyspace.ts'
import type { Workload } from '../workload.ts'

const semiSynchronous = { copy: 'primary', copies: 3, acknowledge: 2 } as const
const synchronous = { copy: 'primary', copies: 3, acknowledge: 'all' } as const

/**
 * A primary-replica workload. A write is acknowledged once two of three replicas have it, so it survives any failover.
 */
export const primary: Workload = {
  name: 'primary',
  description:
    'a keyspace with a primary, where two replicas acknowledge each write; each key is linearizable',
  plan({ prefix, workers }) {
    const keyspace = createRunKeyspace('primary', prefix, semiSynchronous)
    return { ...casRegister.plan({ workers, prefix: keyspace.prefix }), prepare: keyspace.prepare }
  },
}

/**
 * A primary-replica workload. A write is acknowledged once all in-sync replicas have it, so any of them can become the
 * primary.
 */
export const inStep: Workload = {
  name: 'in-step',
  description:
    'the same, where all in-sync replicas acknowledge each write; an unresponsive replica leaves that set and rejoins it',
  plan({ prefix, workers }) {
    const keyspace = createRunKeyspace('in-step', prefix, synchronous)
    return { ...casRegister.plan({ workers, prefix: keyspace.prefix }), prepare: keyspace.prepare }
  },
}
