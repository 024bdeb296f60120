import { text } from '../../foundation/bytes.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import { readPages } from '../core/rows/read-pages.ts'
import { jobIdPrefix } from '../core/rows/saga-runs.ts'
import { findAbortedHandler } from '../queue/aborted-handlers.ts'
import { forgetKey } from '../queue/activity/record-activity.ts'
import { decodeLetter } from '../queue/dead-letter/dead-letter-rows.ts'
import { keyScopeOf } from '../queue/handle/key-handle.ts'
import { jobHandleOf } from '../queue/inspect.ts'
import { decodeOutcome } from '../queue/job-outcome.ts'
import { partRange, rowKey } from '../queue/job-rows.ts'
import { deleteEndedJobs, findOpenJobs } from '../queue/purge-jobs.ts'
import { scheduledQueue } from '../queue/scheduled-queue.ts'
import { sagaNames } from '../saga/inspect.ts'
import { markErasedJobs } from '../saga/storage/erased-jobs.ts'
import {
  deleteRows,
  readSchedules,
  SCHEDULES_PER_PAGE,
  timerFor,
  timerKey,
} from '../schedule/stored/stored-schedule-rows.ts'
import { type Erasure, REASON, type Target } from './erasure.ts'

const CANCELLATIONS_AT_ONCE = 32

/** Erases a key's stored schedules, jobs and dead letters from one queue. */
export function queueTarget(erasure: Erasure, queue: string): Target {
  const { context, key, call, counts } = erasure
  const ref = { context, queue }
  let isFirstRound = true
  let isFinished = false
  return {
    kind: 'queue',
    scope: keyScopeOf(ref),
    async stop() {
      // A schedule adds its jobs even while their key is paused.
      if (isFirstRound) await deleteSchedules(erasure, queue)
      isFirstRound = false
      const open = [...(await findOpenJobs(ref, key, call)).keys()]
      await markInFanOuts(erasure, queue, open)
      for (let at = 0; at < open.length; at += CANCELLATIONS_AT_ONCE) {
        const some = open.slice(at, at + CANCELLATIONS_AT_ONCE)
        await Promise.all(some.map((id) => jobHandleOf(context, queue, id).cancel(REASON, call)))
      }
      const running = await findAbortedHandler(ref, key, call)
      const hasFound = open.length > 0 || running !== undefined
      if (hasFound) isFinished = false
      return { hasFound, waitsFor: running && stillRuns(queue, running) }
    },
    async finish() {
      if (isFinished) return undefined
      // A handler may have put a schedule after the first round.
      await deleteSchedules(erasure, queue)
      await markInFanOuts(erasure, queue, await endedFanOutJobs(erasure, queue))
      const { jobs, busy } = await deleteEndedJobs(ref, { key }, call)
      counts.jobs += jobs
      await forgetKey(context, queue, key, call)
      isFinished = busy.length === 0
      return busy[0] && stillRuns(queue, busy[0])
    },
  }
}

const FAN_OUT_PREFIX = jobIdPrefix('')

/** Keeps the runs of other keys from adding these jobs again. */
async function markInFanOuts(
  { context, call }: Erasure,
  queue: string,
  jobs: readonly string[],
): Promise<void> {
  const ids = jobs.filter((id) => id.startsWith(FAN_OUT_PREFIX))
  if (ids.length === 0) return
  for await (const saga of sagaNames(context.store, call))
    await markErasedJobs(context.store, { saga, queue, ids }, call)
}

async function endedFanOutJobs({ context, key, call }: Erasure, queue: string): Promise<string[]> {
  const ids = new Set<string>()
  for (const part of ['dead', 'end'] as const)
    for await (const row of context.store.range(prefixRange(rowKey(queue, part, FAN_OUT_PREFIX)), call)) {
      const id = text(row.key).split('\0')[3]!
      const group =
        part === 'dead' ? decodeLetter(row).metadata.group : decodeOutcome(queue, id, row.value).job?.[3]
      if (group === key) ids.add(id)
    }
  return [...ids]
}

const stillRuns = (queue: string, id: string): string =>
  `the handler of the job ${queue}/${id} is still running`

async function deleteSchedules({ context, key, call, counts }: Erasure, name: string): Promise<void> {
  const { store } = context
  const queue = scheduledQueue(context, name)
  const page = { ...call, limit: SCHEDULES_PER_PAGE, valueBytesMax: 0 }
  for await (const rows of readPages(store, partRange(name, 'cron'), page)) {
    const ids = rows.map((row) => text(row.key).split('\0')[3]!)
    for (const { id, definition, state, comparisons } of await readSchedules(store, queue, ids, call)) {
      if (definition?.settings.key !== key) continue
      const operations = deleteRows(queue, id)
      const timer = state && timerFor(id, definition.settings, state)
      if (timer !== undefined) operations.push({ kind: 'delete', key: timerKey(queue, timer) })
      // Workers change only the state. If one has moved the timer meanwhile, they delete that when it is due.
      if ((await store.commit({ comparisons: comparisons.slice(0, 1), operations }, call)).committed)
        counts.schedules++
    }
  }
}
