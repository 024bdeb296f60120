import { utf8 } from '../../../foundation/bytes.ts'
import type { SplitSettings } from '../../../ports/cluster/split-settings.ts'
import type { Cursor } from '../../../ports/key-value/cursor.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import { bank } from '../bank/bank.ts'
import { counter } from '../counter/counter.ts'
import { lease } from '../lease/lease.ts'
import { lock } from '../lock/lock.ts'
import { log } from '../log/log.ts'
import { longFork } from '../long-fork/long-fork.ts'
import { planOf } from '../mixed/mixed.ts'
import { queue } from '../queue/queue.ts'
import { casRegister, register } from '../register/register.ts'
import { createRunKeyspace } from '../run-keyspace.ts'
import { session } from '../session/session.ts'
import { set } from '../set/set.ts'
import { listAppend } from '../transactions/list-append.ts'
import { rwRegister } from '../transactions/rw-register.ts'
import { transfers, transfersOver } from '../transfers/transfers.ts'
import { uniqueIds } from '../unique-ids/unique-ids.ts'
import { watchFrom } from '../watch/watch.ts'
import type { WorkerContext, Workload } from '../workload.ts'
import { Splitter } from './splitter.ts'

const settings = { copy: 'consensus', split: 'ring', partitions: 2 } as const

/** A workload that checks single-key and range guarantees while the keyspace's partitions are split. */
export const partitions: Workload = {
  name: 'partitions',
  description:
    'registers, a set and a counter on a keyspace whose partitions are split, each checked separately',
  splits: true,
  plan: splitPlanOf('partitions', planOf([register, set, counter])),
}

const parts: readonly Workload[] = [
  { ...listAppend, plan: splitPlanOf('spanning', listAppend.plan) },
  { ...transfers, plan: transfersOver({ ...settings, partitions: 4 }) },
]

/** A workload that checks the guarantees of transactions that span partitions, while the partitions are split. */
export const spanning: Workload = {
  name: 'spanning',
  description: 'lists and transfers over several partitions, each checked separately',
  splits: true,
  plan: planOf(parts),
}

/** A watch workload whose keys all start in one partition, which is split repeatedly. */
export const splitWatch: Workload = {
  name: 'split-watch',
  description: 'the same as watch, on a keyspace whose partitions are split',
  splits: true,
  plan: splitPlanOf(
    'watched',
    ({ prefix, workers }) => watchFrom(beginningOfWatch)({ prefix: `${prefix}all/`, workers }),
    { ...settings, until: '/' },
  ),
}

/** The workloads that work however their keys are spread over partitions. */
const scattered = [
  register,
  casRegister,
  set,
  counter,
  bank,
  listAppend,
  rwRegister,
  longFork,
  session,
  lock,
  lease,
  queue,
  uniqueIds,
]

const onPartitions = ({ name, plan }: Pick<Workload, 'name' | 'plan'>, split?: SplitSettings): Workload => ({
  name: `split-${name}`,
  description: `the same as ${name}, on a keyspace whose partitions are split and moved`,
  splits: true,
  plan: splitPlanOf('split', plan, split),
})

/**
 * Variants of the workloads, such as `split-bank`, that run while partitions are being split. The `log` and `watch`
 * workloads each need all their keys in one partition, so `log` gets its own partitioning settings, and `split-mixed`
 * leaves out `watch`.
 */
export const splitWorkloads: readonly Workload[] = [
  ...scattered.map((workload) => onPartitions(workload)),
  onPartitions(log, { ...settings, until: '/' }),
  onPartitions({ name: 'mixed', plan: planOf([bank, listAppend, queue, register, set]) }),
]

export async function beginningOfWatch(
  { store, runtime }: Pick<WorkerContext, 'store' | 'runtime'>,
  prefix: string,
  timeoutMs: number,
): Promise<Cursor> {
  const watched = store.watch(prefixRange(utf8(prefix)))
  const timer = runtime.timer(timeoutMs, () => void watched.close())
  try {
    return await watched.ready
  } finally {
    timer.cancel()
    await watched.close()
  }
}

function splitPlanOf(
  name: string,
  planOn: Workload['plan'],
  split: SplitSettings = settings,
): Workload['plan'] {
  return ({ prefix, workers }) => {
    const keyspace = createRunKeyspace(name, prefix, split)
    const plan = planOn({ workers, prefix: keyspace.prefix })
    const splitter = new Splitter(keyspace.name)
    return {
      ...plan,
      open: (worker) => splitter.beside(plan.open(worker), worker),
      async prepare(store, runtime) {
        await keyspace.prepare(store, runtime)
        await plan.prepare?.(store, runtime)
      },
    }
  }
}
