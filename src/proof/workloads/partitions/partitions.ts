import { utf8 } from '../../../foundation/bytes.ts'
import type { Cursor } from '../../../ports/key-value/cursor.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import type { SplitSettings } from '../../../ports/key-value/split-settings.ts'
import { counter } from '../counter/counter.ts'
import { madeKeyspace } from '../made-keyspace.ts'
import { planOf } from '../mixed/mixed.ts'
import { register } from '../register/register.ts'
import { set } from '../set/set.ts'
import { listAppend } from '../transactions/list-append.ts'
import { transfers, transfersOver } from '../transfers/transfers.ts'
import { watchFrom } from '../watch/watch.ts'
import type { WorkerContext, Workload } from '../workload.ts'
import { Splitter } from './splitter.ts'

const settings = { copy: 'consensus', split: 'ring', partitions: 4 } as const

/** What single keys and ranges promise does not depend on how their keyspace is split. */
export const partitions: Workload = {
  name: 'partitions',
  description:
    'registers, a set and a counter on a keyspace whose partitions are split, each judged by itself',
  appends: true,
  plan: splitPlanOf('partitions', planOf([register, set, counter])),
}

const parts: readonly Workload[] = [
  { ...listAppend, plan: splitPlanOf('spanning', listAppend.plan) },
  { ...transfers, plan: transfersOver(settings) },
]

/** Nor does what transactions promise. */
export const spanning: Workload = {
  name: 'spanning',
  description: 'lists and transfers over several partitions, each judged by itself',
  appends: true,
  plan: planOf(parts),
}

/** All keys that it watches lie in one partition, and that is split again and again. */
export const splitWatch: Workload = {
  name: 'split-watch',
  description: 'the same as watch, on a keyspace whose partitions are split',
  appends: true,
  plan: splitPlanOf(
    'watched',
    ({ prefix, workers }) => watchFrom(beginningOfWatch)({ prefix: `${prefix}all/`, workers }),
    { ...settings, until: '/' },
  ),
}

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
    const keyspace = madeKeyspace(name, prefix, split)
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
