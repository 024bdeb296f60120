import { text } from '../../../foundation/bytes.ts'
import type { Comparison, KeyValueStore, Operation } from '../../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import { type BlockContext, pause } from '../../core/block-context.ts'
import { hasCode } from '../../core/classify-error.ts'
import { logOf, reportTrouble } from '../../core/monitor.ts'
import { parseRow } from '../../core/rows/parse-row.ts'
import { isJobOf, type RunStatus, sagaRunKey } from '../../core/rows/saga-runs.ts'
import type { OnTrouble } from '../../core/trouble.ts'
import { type Callback, callbackRange, isReplayed, readCallbacks } from '../../queue/job-callback.ts'
import {
  callbackPrefix,
  type FanOutId,
  type FanOutState,
  type IndexedEnd,
  IndexSet,
  type JobEnd,
  jobIdOf,
  parseCallback,
  putConfirmed,
  putOutcomes,
  putReplayed,
  putState,
  readState,
  sourceKey,
} from '../storage/fan-out.ts'
import { endMessage } from '../storage/inbox.ts'
import { NEVER } from '../storage/saga-rows.ts'
import { sendMessage } from '../storage/send-message.ts'
import { SagaTask } from './saga-task.ts'

/**
 * How often to poll for a job that has completed but whose worker has not stored the result yet. If that worker dies,
 * no row changes and no watch fires. Only polling the worker's session detects its death.
 */
const PENDING_POLL_MS = 1_000
/**
 * The longest pause after a commit has conflicted with another worker that collects the same job outcomes. Pausing lets
 * that worker continue alone.
 */
const CONFLICT_PAUSE_MS_MAX = 200
const REPORTED_MAX = 10_000

interface Definition {
  readonly name: string
  readonly onTrouble: OnTrouble | undefined
}

const hasEnded = ({ failed, count, collectedCount }: FanOutState): boolean =>
  failed !== undefined || collectedCount === count

/**
 * Collects the outcomes of jobs that a saga enqueued with `steps.jobs`. It moves each outcome from the job queue to the
 * saga's rows, and wakes the saga once the step can end.
 *
 * The worker that ran a job cannot do this itself: it completes jobs without reading the store, and may have no
 * permission to access the saga.
 */
export class JobCollector {
  readonly #context: BlockContext
  readonly #definition: Definition
  readonly #signal: AbortSignal
  readonly #queues = new Set<string>()
  /**
   * The tokens (ids) of the `steps.jobs` calls for which a malformed row has been reported, to avoid repeated reports.
   */
  readonly #reported = new Set<string>()

  constructor(context: BlockContext, definition: Definition, signal: AbortSignal) {
    this.#context = context
    this.#definition = definition
    this.#signal = signal
  }

  /** Starts collecting job outcomes from every queue to which sagas of this name have added jobs. */
  async discover(): Promise<void> {
    const sources = prefixRange(sourceKey(this.#definition.name))
    for await (const { key } of this.#context.store.range(sources, { signal: this.#signal }))
      this.addSource(key)
  }

  /** Collects the outcomes that are stored now, without waiting for a watch. Returns false if a conflict has left some. */
  async collectNow(): Promise<boolean> {
    await this.discover()
    const delays = await Promise.all([...this.#queues].map((queue) => this.#collectAll(queue)))
    return !delays.includes(0)
  }

  addSource(key: Uint8Array): void {
    const queue = text(key.subarray(sourceKey(this.#definition.name).length))
    if (this.#queues.size === this.#queues.add(queue).size) return
    const task = new SagaTask(
      this.#context,
      this.#definition,
      `collect the results of its jobs from the queue ${queue}`,
    )
    void task.loop(this.#signal, () => this.#follow(queue, task))
  }

  /** Watches a queue, and collects job outcomes whenever a job ends, until the watch ends or a request fails. */
  async #follow(queue: string, task: SagaTask): Promise<void> {
    const { store, runtime } = this.#context
    const stopped = new AbortController()
    const stop = (): void => stopped.abort()
    const watch = store.watch(callbackRange(queue, callbackPrefix(this.#definition.name)), {
      signal: stopped.signal,
    })
    let changed = new AbortController()
    stopped.signal.addEventListener('abort', () => changed.abort())
    this.#signal.addEventListener('abort', stop)
    const listen = async (): Promise<void> => {
      for await (const { kind } of watch) if (kind === 'put') changed.abort()
    }
    const collect = async (): Promise<void> => {
      await watch.ready
      while (!stopped.signal.aborted) {
        changed = new AbortController()
        const delayMs = await this.#collectAll(queue)
        task.succeeded()
        await pause(runtime, delayMs, changed.signal)
      }
    }
    const results = await Promise.allSettled([listen().finally(stop), collect().finally(stop)])
    this.#signal.removeEventListener('abort', stop)
    for (const result of results)
      if (result.status === 'rejected' && !hasCode(result.reason, 'aborted')) throw result.reason
  }

  /**
   * Collects all job outcomes that are waiting in the queue. Returns how long to wait before the next pass if no
   * further job ends.
   */
  async #collectAll(queue: string): Promise<number> {
    const { store, runtime } = this.#context
    let delayMs = NEVER
    for await (const { callbacks, hasPending } of readCallbacks(
      store,
      queue,
      callbackPrefix(this.#definition.name),
    )) {
      if (hasPending) delayMs = Math.min(delayMs, PENDING_POLL_MS)
      const byToken = new Map<string, Callback[]>()
      for (const each of callbacks) {
        const { token } = parseCallback(each.callback)
        byToken.getOrInsert(token, []).push(each)
      }
      const areDone = await Promise.all(
        [...byToken.values()].map((group) => this.#collectOrReport(queue, group)),
      )
      if (this.#signal.aborted) break
      if (!areDone.includes(false)) continue
      await pause(runtime, CONFLICT_PAUSE_MS_MAX * runtime.random.next(), this.#signal)
      return 0
    }
    return delayMs
  }

  /**
   * Collects the job outcomes for one saga, and reports a malformed row instead of throwing, so that this saga does not
   * block the others. Its outcomes then stay in the queue.
   */
  async #collectOrReport(queue: string, callbacks: readonly Callback[]): Promise<boolean> {
    const fanOut = parseCallback(callbacks[0]!.callback)
    try {
      return await this.#collect(queue, fanOut, callbacks)
    } catch (error) {
      if (!hasCode(error, 'corrupt')) throw error
      if (this.#reported.size >= REPORTED_MAX) this.#reported.clear()
      if (this.#reported.size === this.#reported.add(fanOut.token).size) return true
      const [where, summary] = [`saga ${fanOut.saga}/${fanOut.id}`, 'cannot receive the results of its jobs']
      reportTrouble(this.#context, this.#definition.onTrouble, { kind: 'failed', where, error, summary })
      return true
    }
  }

  /**
   * Moves job outcomes of one `steps.jobs` call from the queue to the saga's rows, and notifies the saga if the step
   * can end. Returns false if the commit conflicted with another worker's.
   */
  async #collect(queue: string, fanOut: FanOutId, callbacks: readonly Callback[]): Promise<boolean> {
    const { store } = this.#context
    const removals = callbacks.map(({ key }): Operation => ({ kind: 'delete', key }))
    const found = await readState(store, fanOut)
    const replays = replayedSuccesses(callbacks)
    const notes = replays.length === 0 ? [] : [putReplayed(fanOut, replays)]
    if (callbacks.some(({ outcome }) => outcome.token !== undefined)) notes.push(putConfirmed(fanOut))
    if (found === undefined) {
      // The step has ended. Its `undo` or a restart still needs the replayed results, for as long as the run exists.
      const run = replays.length === 0 ? undefined : await findOwner(store, fanOut)
      const commit = run
        ? { comparisons: [run], operations: [...notes, ...removals] }
        : { operations: removals }
      return (await store.commit(commit)).committed
    }
    const { next, ends, lost } = withOutcomes(found.state, { queue, fanOut }, callbacks)
    const mustReport = hasEnded(next) && !next.isReported
    // Keep one outcome row in the queue until the saga has been notified that its jobs have ended. If this worker dies
    // first, another one finds that row and sends the notification.
    const last = mustReport ? removals.splice(0, 1) : []
    // Results are kept even if the step fails, so that `run.retry` repeats only the other jobs.
    const kept = ends.filter(([, end]) => next.allSettled || !('failed' in end))
    const outcomes = kept.length === 0 ? [] : [putOutcomes(fanOut, kept)]
    const result = await store.commit({
      comparisons: [found.row],
      operations: [putState(fanOut, next), ...outcomes, ...notes, ...removals],
    })
    if (!result.committed) return false
    const where = `saga ${fanOut.saga}/${fanOut.id}`
    for (const [job, why] of lost)
      logOf(this.#context).warn(
        { event: 'result-lost', where, step: next.step, job },
        `${where}: the job ${job} is done, but the step ${next.step} cannot read its result: ${why}`,
      )
    if (!mustReport) return true
    const message = { name: endMessage(next.step), data: fanOut.token }
    await sendMessage(this.#context, fanOut.saga, fanOut.id, message, {
      key: `jobs ${fanOut.token}`,
      generation: next.generation,
      hasTimestamp: true,
    })
    const comparisons = [{ key: found.row.key, version: result.version }]
    if (
      (
        await store.commit({
          comparisons,
          operations: [putState(fanOut, { ...next, isReported: true }), ...last],
        })
      ).committed
    )
      return true
    // The commit conflicted, usually because the saga has finished the `steps.jobs` step and deleted the step's state
    // row. If that row is gone, just delete the last outcome row (`last`) from the queue.
    return (
      (await readState(store, fanOut)) === undefined && (await store.commit({ operations: last })).committed
    )
  }
}

/** Merges newly finished jobs into the state of a `steps.jobs` call, and skips those that it has already counted. */
function withOutcomes(
  state: FanOutState,
  { queue, fanOut }: { readonly queue: string; readonly fanOut: FanOutId },
  callbacks: readonly Callback[],
): {
  readonly next: FanOutState
  readonly ends: readonly IndexedEnd[]
  readonly lost: readonly (readonly [job: string, why: string])[]
} {
  const collected = new IndexSet(state)
  const ends: IndexedEnd[] = []
  const lost: (readonly [string, string])[] = []
  let { failed } = state
  for (const { callback, outcome } of callbacks) {
    const { index } = parseCallback(callback)
    if (!(index < state.count) || collected.has(index)) continue
    collected.add(index)
    const job = jobIdOf(fanOut, index)
    const end = endOf(`the job ${job} of ${queue}, for the input at index ${index},`, outcome)
    if (end.lost !== undefined) lost.push([job, outcome.lost!])
    if ('failed' in end && !state.allSettled) failed ??= end.failed
    ends.push([index, end])
  }
  return {
    next: {
      ...state,
      collected: collected.encode(),
      collectedCount: state.collectedCount + ends.length,
      failed,
    },
    ends,
    lost,
  }
}

/** Returns the row of the run that has added these jobs, unless it has been removed. */
async function findOwner(store: KeyValueStore, fanOut: FanOutId): Promise<Comparison | undefined> {
  const key = sagaRunKey(fanOut.saga, fanOut.id)
  const { value, version } = await store.get(key)
  const run = value && parseRow<RunStatus>(key, value, ({ phase }) => typeof phase === 'string')
  return run && isJobOf(run, jobIdOf(fanOut, '')) ? { key, version } : undefined
}

/** The step has counted these jobs as failed. A retry or a restart of the run does not repeat them, and `undo` sees them. */
const replayedSuccesses = (callbacks: readonly Callback[]): IndexedEnd[] =>
  callbacks
    .filter(({ callback }) => isReplayed(callback))
    .map(
      ({ callback, outcome }): IndexedEnd => [
        parseCallback(callback).index,
        endOf('a replayed job', outcome),
      ],
    )
    .filter(([, end]) => !('failed' in end))

function endOf(
  job: string,
  { result, error, details, ended, lost, isUnstorable, listedAs }: Callback['outcome'],
): JobEnd {
  if (lost !== undefined) {
    const message = `${job} is done, but its result could not be kept: ${lost}`
    return isUnstorable ? { failed: { message, code: 'invalid' } } : { lost: message }
  }
  if (error === undefined) return { result }
  const how = {
    failed: `failed permanently: ${error}`,
    cancelled: `was cancelled: ${error}`,
    expired: 'expired before its first attempt',
  }[ended ?? 'failed']
  return {
    failed: { message: `${job} ${how}`, code: `job-${ended ?? 'failed'}`, details, listedAs },
  }
}
