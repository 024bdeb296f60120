import { text, utf8 } from '../../foundation/bytes.ts'
import type { KeyRange, KeyValueStore, ReadOptions } from '../../ports/key-value/key-value-store.ts'
import type { BlockContext } from '../core/block-context.ts'
import { listNames } from '../core/rows/list-names.ts'
import { RowBudget } from '../core/rows/row-budget.ts'
import { countJobs, type JobCounts, JobTally } from './job-counts.ts'
import { type Part, partRange } from './job-rows.ts'

export interface QueueSummary extends JobCounts {
  readonly name: string
}

export interface CountedQueue extends QueueSummary {
  /** There are more jobs or dead letters than were counted. */
  readonly isPart: boolean
}

interface CountOptions extends ReadOptions {
  /** Jobs, and dead letters, that are counted of one queue. */
  readonly limit: number
  /** Begins with the queue after this one. */
  readonly after?: string | undefined
  readonly pageSize?: number
}

/** All whose names begin with a letter: lines of sagas have another sign there. */
const QUEUES: KeyRange = { from: utf8('+queue\0a'), to: utf8('+queue\0{') }
const LAST_PART = 'used'
/** Rows that count nothing are read over, and many of them are passed by. */
const PASSED_BY_AFTER = 20
/** The rest of a page is read in vain when rows are passed by, and when the caller has enough queues. */
const PAGE_ROWS = 256

/** Counts queue after queue, in the order of their names. Small ones are read together: a hundred cost little more than one. */
export async function* countQueues(
  { store, runtime }: BlockContext,
  { limit, after, pageSize = PAGE_ROWS, ...reading }: CountOptions,
): AsyncGenerator<CountedQueue> {
  let from = after === undefined ? QUEUES.from : partRange(after, LAST_PART).to
  let queue:
    | { readonly name: string; readonly tally: JobTally; isPart: boolean; isPaused: boolean }
    | undefined
  const counted = ({ name, tally, isPart, isPaused }: NonNullable<typeof queue>): CountedQueue => ({
    name,
    ...tally.counts,
    isPaused,
    isPart,
  })
  let part = ''
  let rows = 0
  while (from !== undefined) {
    let next: Uint8Array | undefined
    for await (const row of store.range({ from, to: QUEUES.to }, { ...reading, pageSize })) {
      const [, name = '', of = ''] = text(row.key).split('\0')
      if (name !== queue?.name) {
        if (queue !== undefined) yield counted(queue)
        queue = {
          name,
          tally: new JobTally(store, runtime.clock.wallMs(), reading),
          isPart: false,
          isPaused: false,
        }
        part = ''
      }
      if (of !== part) rows = 0
      part = of
      const isCounted = of === 'job' || of === 'dead'
      if (rows++ === (isCounted ? limit : PASSED_BY_AFTER)) {
        if (isCounted) queue.isPart = true
        next = partRange(name, of as Part).to
        break
      }
      if (of === 'job') await queue.tally.addJob(row)
      if (of === 'dead') queue.tally.addDead()
      if (of === 'halt') queue.isPaused = true
    }
    from = next
  }
  if (queue !== undefined) yield counted(queue)
}

/** The names of all queues that have rows. */
export async function* queueNames(store: KeyValueStore, options?: ReadOptions): AsyncGenerator<string> {
  // The internal queues of sagas begin with `+`.
  for await (const name of listNames(store, '+queue\0', options)) if (!name.startsWith('+')) yield name
}

interface SampleLimits {
  readonly queuesMax: number
  /** Shared by all queues. */
  readonly rowsMax: number
  readonly perQueue: { readonly limit: number; readonly bytesMax: number }
}

/** Counts the head of each queue. It needs four reads per queue, but unlike `countQueues` its total cost is bounded. */
export async function sampleQueues(
  context: BlockContext,
  { queuesMax, rowsMax, perQueue }: SampleLimits,
  options: ReadOptions,
): Promise<QueueSummary[]> {
  const names: string[] = []
  for await (const name of queueNames(context.store, options)) if (names.push(name) === queuesMax) break
  const budget = new RowBudget(rowsMax, names.length)
  const queues: QueueSummary[] = []
  for (const name of names) {
    const counts = await countJobs(context, name, options, {
      ...perQueue,
      limit: budget.next(perQueue.limit),
    })
    budget.spend(counts.waiting + counts.delayed + counts.running + counts.failed)
    queues.push({ name, ...counts })
  }
  return queues
}
