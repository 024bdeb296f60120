import { text, utf8 } from '../../foundation/bytes.ts'
import type { KeyRange, ReadOptions } from '../../ports/key-value/key-value-store.ts'
import type { BlockContext } from '../core/block-context.ts'
import { type JobCounts, JobTally } from './job-counts.ts'
import { type Part, partRange } from './job-rows.ts'

export interface CountedQueue extends JobCounts {
  readonly name: string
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
