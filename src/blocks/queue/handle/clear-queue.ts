import { utf8 } from '../../../foundation/bytes.ts'
import { getMany } from '../../../ports/key-value/get-many.ts'
import type { CallOptions, Operation } from '../../../ports/key-value/key-value-store.ts'
import { limits, refuseArgument } from '../../../ports/key-value/limits.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import { countThatFits } from '../commit-size.ts'
import { countJobs } from '../job-counts.ts'
import { withoutRepeats } from '../job-moves.ts'
import { decodeJobOrError, kindOf, partRange, positionOf, withoutLabel } from '../job-rows.ts'
import { cancellationOf, type Ending } from './end-job.ts'
import { decodeLive, type QueueReader } from './job-state.ts'
import { pagesOfKeys } from './list-jobs.ts'

/** Bounds the memory for job data. */
const JOBS_PER_READ = 60

type Target = Omit<QueueReader<unknown>, 'read'>

/** Cancels the waiting and delayed jobs in one pass, and returns their number. */
export async function clearQueue(target: Target, options?: CallOptions): Promise<number> {
  let count = 0
  for (const kind of ['job', 'group', 'run'] as const) {
    for await (const page of pagesOfKeys(target.context, partRange(target.queue, kind), options)) {
      const keys = page.filter((key) => positionOf(key) !== undefined)
      for (let at = 0; at < keys.length; at += JOBS_PER_READ)
        count += await cancelAll(target, keys.slice(at, at + JOBS_PER_READ), options)
    }
  }
  return count
}

async function cancelAll(target: Target, all: readonly Uint8Array[], options?: CallOptions): Promise<number> {
  const { store } = target.context
  let count = 0
  for (let keys = all; keys.length > 0; ) {
    const stored = await getMany(store, keys, options)
    const found = await Promise.all(
      stored.map(async ({ value, version }, at): Promise<Ending[]> => {
        const live = value && { key: keys[at]!, value, version }
        if (live === undefined) return []
        // A worker dead-letters a malformed row.
        if (decodeJobOrError(kindOf(live.key) === 'run' ? withoutLabel(live).row : live) instanceof Error)
          return []
        const { session } = decodeLive(live)
        if (session !== undefined && (await store.get(utf8(session), options)).exists) return []
        return [await cancellationOf(target, { live }, 'the queue was cleared', options)]
      }),
    )
    const refused: Uint8Array[] = []
    for (let endings = found.flat(); endings.length > 0; ) {
      const batch = endings.slice(0, countThatFits(endings))
      const comparisons = batch.flatMap((ending) => ending.comparisons)
      const operations = withoutRepeats(batch.flatMap((ending) => ending.operations))
      if ((await store.commit({ comparisons, operations }, options)).committed) count += batch.length
      else refused.push(...batch.map((ending) => ending.comparisons[0]!.key))
      endings = endings.slice(batch.length)
    }
    keys = refused
  }
  return count
}

/**
 * Deletes all rows of a queue that has no job left, including its dead letters, results and limits. Each commit checks
 * that there is still none, so that a job that is added meanwhile keeps the rows that it needs.
 */
export async function removeQueue({ context, queue }: Target, options?: CallOptions): Promise<void> {
  const refuse = async (): Promise<never> => {
    const { waiting, delayed, running } = await countJobs(context, queue, options)
    return refuseArgument(
      `the queue ${queue} cannot be removed while it has jobs (${waiting} waiting, ${delayed} delayed, ${running} running)`,
      'stop its producers, call clear(), and wait for the running jobs',
    )
  }
  // Keys may have left state rows, which have to go before their range can be compared as empty.
  const leftovers: Uint8Array[] = []
  for await (const page of pagesOfKeys(context, partRange(queue, 'group'), options)) {
    if (page.some((key) => positionOf(key) !== undefined)) await refuse()
    leftovers.push(...page)
  }
  const remove = async (
    keys: readonly Uint8Array[],
    emptyKinds: readonly ('job' | 'run' | 'group')[],
  ): Promise<void> => {
    const ranges = emptyKinds.map((kind) => ({ ...partRange(queue, kind), rows: [] }))
    for (let at = 0; at < keys.length; at += limits.commitOperationsMax / 2) {
      const operations = keys
        .slice(at, at + limits.commitOperationsMax / 2)
        .map((key): Operation => ({ kind: 'delete', key }))
      if (!(await context.store.commit({ ranges, operations }, options)).committed) await refuse()
    }
  }
  await remove(leftovers, ['job', 'run'])
  for await (const page of pagesOfKeys(context, prefixRange(utf8(`+queue\0${queue}\0`)), options))
    await remove(page, ['job', 'run', 'group'])
}
