import { casRegister } from '../register/register.ts'
import { createRunKeyspace } from '../run-keyspace.ts'
import type { Workload } from '../workload.ts'

const semiSynchronous = { copy: 'primary', copies: 3, acknowledge: 2 } as const
const synchronous = { copy: 'primary', copies: 3, acknowledge: 'all' } as const

/** Two of three copies have a write before it counts: whoever becomes the primary has it. */
export const primary: Workload = {
  name: 'primary',
  description: 'a keyspace with a primary, two copies of each write: each key is linearizable',
  appends: true,
  plan({ prefix, workers }) {
    const keyspace = createRunKeyspace('primary', prefix, semiSynchronous)
    return { ...casRegister.plan({ workers, prefix: keyspace.prefix }), prepare: keyspace.prepare }
  },
}

/** All copies that keep up have a write before it counts, so that one of them is enough to go on. */
export const inStep: Workload = {
  name: 'in-step',
  description: 'the same with a write on all copies that keep up: one that is silent leaves, and comes back',
  appends: true,
  plan({ prefix, workers }) {
    const keyspace = createRunKeyspace('in-step', prefix, synchronous)
    return { ...casRegister.plan({ workers, prefix: keyspace.prefix }), prepare: keyspace.prepare }
  },
}
