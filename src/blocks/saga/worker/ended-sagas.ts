import { text, utf8 } from '../../../foundation/bytes.ts'
import { getMany } from '../../../ports/key-value/get-many.ts'
import type { Operation } from '../../../ports/key-value/key-value-store.ts'
import { type BlockContext, pause, pollTimers } from '../../core/block-context.ts'
import { hasCode, isTransient } from '../../core/classify-error.ts'
import { reportTrouble } from '../../core/monitor.ts'
import { withoutRepeats } from '../../core/rows/commit-size.ts'
import type { OnTrouble } from '../../core/trouble.ts'
import { decodeJob, partRange, type StoredJob } from '../../queue/job-rows.ts'
import { readRun, readStep } from '../storage/decode-rows.ts'
import { deliverIncoming } from '../storage/incoming.ts'
import { notifyParent } from '../storage/notify-parent.ts'
import { removeRun } from '../storage/remove-run.ts'
import { endedQueueOf, enqueueSaga, stuckQueueOf, usedIdQueueOf } from '../storage/saga-queues.ts'
import { isRunOf, NEVER, type Parent, type RunRecord, rowKey } from '../storage/saga-rows.ts'
import { deleteTombstone, putTombstone } from '../storage/tombstone.ts'
import { replayAgain } from '../storage/update-saga.ts'
import { nextCheck } from '../storage/used-id.ts'
import { SagaTask } from './saga-task.ts'

/**
 * The average interval between scans of the queue of ended sagas. Periodic scans also find the sagas that ended in
 * other processes.
 */
const SCAN_INTERVAL_MS = 10_000
/** Stuck runs that become due in quick succession share a scan. */
const SCAN_INTERVAL_MS_MIN = 100
/** The longest interval between two checks whether a parent still needs its child. */
const HOLD_MS_MAX = 24 * 60 * 60_000
const REPORTED_MAX = 100_000

/**
 * Notifies the parents of ended sagas, removes ended sagas after their retention, and resumes sagas that are stuck in a
 * replay. Any worker may do this without claiming the saga, because each commit is conditional on the version of the
 * saga's queue row.
 */
export class EndedSagas {
  readonly #context: BlockContext
  readonly #saga: string
  readonly #keepMs: number
  readonly #onTrouble: OnTrouble | undefined
  readonly #task: SagaTask
  /** The keys of the queue rows for which an error has been reported, so that it is not reported on every scan. */
  readonly #reported = new Set<string>()
  #waiting = new AbortController()

  constructor(
    context: BlockContext,
    definition: { readonly name: string; readonly keepMs: number; readonly onTrouble: OnTrouble | undefined },
  ) {
    this.#context = context
    this.#saga = definition.name
    this.#keepMs = definition.keepMs
    this.#onTrouble = definition.onTrouble
    this.#task = new SagaTask(context, definition, 'remove ended sagas and notify their parents')
  }

  run(signal: AbortSignal): Promise<void> {
    const { runtime } = this.#context
    signal.addEventListener('abort', () => this.wake(), { once: true })
    return this.#task.loop(signal, async () => {
      this.#waiting = new AbortController()
      const { dueInMs, resumeInMs } = await this.processDue()
      this.#task.succeeded()
      // Jitter keeps the processes from scanning at the same time. A stuck run may have a timer, which must not be late.
      const delayMs = Math.min(
        SCAN_INTERVAL_MS * (0.5 + runtime.random.next()),
        Math.max(resumeInMs, SCAN_INTERVAL_MS_MIN),
      )
      await pause(pollTimers(runtime, dueInMs), delayMs, this.#waiting.signal)
    })
  }

  /**
   * Processes all that is due. Returns the milliseconds until more is, and until a stuck run is. Concurrent calls are
   * harmless.
   */
  async processDue(): Promise<{ readonly dueInMs: number; readonly resumeInMs: number }> {
    const removeInMs = await this.#scan(endedQueueOf(this.#saga), (job) => this.#process(job))
    const resumeInMs = await this.#scan(stuckQueueOf(this.#saga), ({ id }) =>
      replayAgain(this.#context, this.#saga, id),
    )
    const checkInMs = await this.#scan(usedIdQueueOf(this.#saga), (job) => this.#checkRemoved(job))
    return { dueInMs: Math.min(removeInMs, resumeInMs, checkInMs), resumeInMs }
  }

  /** Makes sure that a run which this worker has just released as stuck is resumed at this time. */
  wakeAt(timeMs: number): void {
    if (timeMs - this.#context.runtime.clock.wallMs() < 1.5 * SCAN_INTERVAL_MS) this.wake()
  }

  /** Starts the next scan for ended sagas now, without waiting for the interval. */
  wake(): void {
    this.#waiting.abort()
  }

  /**
   * Processes the due sagas of a queue, and returns the milliseconds until the next one is due. An error in one
   * saga does not block the others.
   */
  async #scan(queue: string, process: (job: StoredJob) => Promise<void>): Promise<number> {
    const { store, runtime } = this.#context
    for await (const row of store.range(partRange(queue, 'job'), { pageSize: 100 })) {
      try {
        const job = decodeJob(row)
        if (job.dueAt === NEVER) break
        if (job.dueAt > runtime.clock.wallMs()) return job.dueAt - runtime.clock.wallMs()
        await process(job)
      } catch (error) {
        if (hasCode(error, 'closed') || (isTransient(error) && !hasCode(error, 'overloaded'))) throw error
        this.#report(text(row.key), error)
      }
    }
    return Number.POSITIVE_INFINITY
  }

  #report(key: string, error: unknown): void {
    if (this.#reported.has(key)) return
    if (this.#reported.size >= REPORTED_MAX) this.#reported.clear()
    this.#reported.add(key)
    const where = `saga ${this.#saga}/${key.split('\0').at(-1)}`
    const summary = 'cannot be removed, resumed or reported to its parent'
    reportTrouble(this.#context, this.#onTrouble, { kind: 'failed', where, error, summary })
  }

  async #process(ended: StoredJob): Promise<void> {
    const { store, runtime } = this.#context
    const saga = this.#saga
    const { id, key, version } = ended
    const [stored, end] = await getMany(store, [rowKey(saga, 'run', id), rowKey(saga, 'end', id)])
    const run = stored!.exists ? readRun(stored!, `the saga ${saga}/${id}`) : undefined
    const owner = run?.owner
    if (run === undefined || owner === undefined || !end!.exists) return this.#remove(ended, run)
    const { parent, ...rest } = run
    const nowMs = Math.ceil(runtime.clock.wallMs())
    let next: RunRecord = { ...rest, dueAt: run.endedAt! + this.#keepMs }
    if (parent !== undefined) await notifyParent(this.#context, { saga, id, run }, end!)
    else if ((await this.#canCompensate(owner)) || (await this.#awaitsRetry(owner))) {
      // The parent releases its children when it is removed. These checks cover a crash then, and `continueAsNew`.
      const delayMs = Math.min(Math.max(nowMs - run.endedAt!, SCAN_INTERVAL_MS), HOLD_MS_MAX)
      next = { ...next, isHeld: true, dueAt: nowMs + delayMs }
    } else return this.#remove(ended, run)
    await store.commit({
      comparisons: [
        { key, version },
        { key: rowKey(saga, 'run', id), version: stored!.version },
      ],
      operations: [
        { kind: 'put', key: rowKey(saga, 'run', id), value: utf8(JSON.stringify(next)) },
        ...withoutRepeats([{ kind: 'delete', key }, ...enqueueSaga(saga, id, next, runtime.clock.wallMs())]),
      ],
    })
  }

  async #remove(ended: StoredJob, run: RunRecord | undefined): Promise<void> {
    const { id } = ended
    const tombstone = run && (await putTombstone(this.#context, { saga: this.#saga, id, run }))
    // A cancellation that a transaction has committed moves the queue row, which stops the removal.
    await deliverIncoming(this.#context, this.#saga, { id })
    await removeRun(this.#context, this.#saga, ended, run, tombstone)
  }

  /** Renews or deletes the marker of a used id, whose check lists key targets, or a tombstone. */
  async #checkRemoved({ id, key, version, data, addedAt, dueAt }: StoredJob): Promise<void> {
    const check = JSON.parse(text(data))
    const remove: Operation = { kind: 'delete', key: rowKey(this.#saga, 'used', id) }
    const changes = Array.isArray(check)
      ? ((await nextCheck(this.#context, this.#saga, id, check)) ?? [remove])
      : [...deleteTombstone(check), ...(await putTombstone(this.#context, check, dueAt - addedAt))]
    const operations = withoutRepeats([{ kind: 'delete', key }, ...changes])
    await this.#context.store.commit({ comparisons: [{ key, version }], operations })
  }

  /** Whether a retry of an ancestor has yet to collect the messages of its descendants. */
  async #awaitsRetry({ saga, id }: Parent): Promise<boolean> {
    try {
      const stored = await this.#context.store.get(rowKey(saga, 'run', id))
      if (!stored.exists) return false
      const { repair, endedAt, owner } = readRun(stored, `the saga ${saga}/${id}`)
      if (endedAt === undefined && repair?.keptCalls?.length) return true
      return owner !== undefined && (await this.#awaitsRetry(owner))
    } catch (error) {
      // A missing role for an ancestor must not keep the run past its retention. The retry then reports the loss.
      if (hasCode(error, 'forbidden')) return false
      throw error
    }
  }

  /** Whether the parent may still compensate its child. Until then, it may also read the child's result. */
  async #canCompensate(owner: Parent): Promise<boolean> {
    const { saga, id, step, generation } = owner
    const keys = [rowKey(saga, 'run', id), rowKey(saga, 'log', id, step)]
    const [run, record] = await getMany(this.#context.store, keys)
    if (!run!.exists || !record!.exists) return false
    const parent = readRun(run!, `the saga ${saga}/${id}`)
    const isSameRun = isRunOf(owner, parent)
    return isSameRun && parent.generation === generation && readStep(record!, step).undo === 'asked'
  }
}
