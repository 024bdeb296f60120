import { text, utf8 } from '../../../foundation/bytes.ts'
import { getMany } from '../../../ports/key-value/get-many.ts'
import type { Comparison, Operation } from '../../../ports/key-value/key-value-store.ts'
import { limits } from '../../../ports/key-value/limits.ts'
import { type BlockContext, pause, pollTimers } from '../../core/block-context.ts'
import { hasCode, isTransient } from '../../core/classify-error.ts'
import { reportTrouble } from '../../core/monitor.ts'
import type { OnTrouble } from '../../core/trouble.ts'
import { withoutRepeats } from '../../queue/job-moves.ts'
import { decodeJob, encodeJob, partRange } from '../../queue/job-rows.ts'
import { deleteFanOuts } from '../storage/fan-out.ts'
import { endMessage, endReference } from '../storage/inbox.ts'
import {
  endedQueueOf,
  enqueueSaga,
  fitKey,
  logRange,
  type Parent,
  type RunRecord,
  readEnd,
  readRun,
  readStep,
  rowKey,
} from '../storage/saga-rows.ts'
import { sendMessage } from '../storage/update-saga.ts'
import { SagaTask } from './saga-task.ts'

/**
 * How many journal rows one commit deletes when a saga is removed. It leaves room in the last commit for the saga's
 * four other rows: result, inbox, state and queue row.
 */
const ROWS_PER_COMMIT = limits.commitOperationsMax - 4
/**
 * The largest outcome of a child saga that is sent to its parent in a message. The parent reads a larger one from the
 * child's `end` row.
 */
const MESSAGE_BYTES_MAX = 1_000
/**
 * The average interval between scans of the queue of ended sagas. Periodic scans also find the sagas that ended in
 * other processes.
 */
const SCAN_INTERVAL_MS = 10_000
const REPORTED_MAX = 100_000

/** An ended saga, with the key and version of its queue row. */
interface EndedSaga extends Comparison {
  readonly id: string
}

/**
 * Notifies the parents of ended sagas, and removes ended sagas after their retention. Any worker may do this without
 * claiming the saga, because each commit is conditional on the version of the saga's queue row.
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
      const dueInMs = await this.#scan()
      this.#task.succeeded()
      // Jitter keeps the processes from scanning at the same time.
      await pause(
        pollTimers(runtime, dueInMs),
        SCAN_INTERVAL_MS * (0.5 + runtime.random.next()),
        this.#waiting.signal,
      )
    })
  }

  /** Starts the next scan for ended sagas now, without waiting for the interval. */
  wake(): void {
    this.#waiting.abort()
  }

  /**
   * Processes all ended sagas that are due, and returns the milliseconds until the next saga is due. An error in one
   * saga does not block the others.
   */
  async #scan(): Promise<number> {
    const { store, runtime } = this.#context
    for await (const row of store.range(partRange(endedQueueOf(this.#saga), 'job'), { pageSize: 100 })) {
      try {
        const { id, dueAt, key, version } = decodeJob(row)
        if (dueAt > runtime.clock.wallMs()) return dueAt - runtime.clock.wallMs()
        await this.#process({ id, key, version })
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
    const summary = 'has ended, but cannot be removed or reported to its parent'
    reportTrouble(this.#context, this.#onTrouble, { kind: 'failed', where, error, summary })
  }

  async #process(ended: EndedSaga): Promise<void> {
    const { store, runtime } = this.#context
    const saga = this.#saga
    const { id, key, version } = ended
    const [stored, end] = await getMany(store, [rowKey(saga, 'run', id), rowKey(saga, 'end', id)])
    const run = stored!.exists ? readRun(stored!, `the saga ${saga}/${id}`) : undefined
    if (run?.parent === undefined || !end!.exists) return this.#remove(ended)
    const { parent, ...rest } = run
    const isSmall = end!.value.length <= MESSAGE_BYTES_MAX
    const data = isSmall ? readEnd(end!, `${saga}/${id}`) : endReference
    const message = { name: endMessage(parent.step), data, sentAt: run.endedAt }
    // The idempotency key deduplicates a repeated notification.
    await sendMessage(this.#context, parent.saga, parent.id, message, {
      key: fitKey(`${saga}/${id}`),
      generation: parent.generation ?? 0,
    })
    const isReceived = isSmall || (await this.#hasReceived(parent))
    const next: RunRecord = isReceived
      ? { ...rest, dueAt: run.endedAt! + this.#keepMs }
      : { ...run, dueAt: Math.ceil(runtime.clock.wallMs() + SCAN_INTERVAL_MS) }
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

  /** Whether the parent has stored the child's result, or no longer needs it. */
  async #hasReceived({ saga, id, step, generation }: Parent): Promise<boolean> {
    const keys = [rowKey(saga, 'run', id), rowKey(saga, 'log', id, step)]
    const [run, record] = await getMany(this.#context.store, keys)
    if (!run!.exists || !record!.exists) return true
    const { phase, stuck, generation: current } = readRun(run!, `the saga ${saga}/${id}`)
    if (current !== generation) return true
    const mayNeedIt = phase === 'running' || stuck?.phase === 'running'
    return !mayNeedIt || readStep(record!, `the step ${step}`).end !== undefined
  }

  /**
   * Deletes all rows of an ended saga. Its queue row goes last, so that another process can find the saga and finish an
   * interrupted removal.
   */
  async #remove({ id, key, version }: EndedSaga): Promise<void> {
    const { store } = this.#context
    const steps: Operation[] = []
    let mayHaveFanOuts = false
    for await (const row of store.range(logRange(this.#saga, id))) {
      steps.push({ kind: 'delete', key: row.key })
      // Detect `steps.jobs` steps, which have additional rows to delete. Search the raw text instead of parsing it, so
      // that a malformed row does not stop the removal.
      mayHaveFanOuts ||= text(row.value).includes('"jobs":{')
    }
    let queueRow = { key, version }
    if (steps.length > ROWS_PER_COMMIT || mayHaveFanOuts) {
      // The removal takes several commits. Mark the queue row as claimed first, so that the saga cannot be cancelled
      // and compensated from a partly deleted journal.
      const by = { session: '', worker: '' }
      const value = encodeJob({ id, addedAt: 0, begun: 0, by }, utf8(''))
      const marked = await store.commit({
        comparisons: [queueRow],
        operations: [{ kind: 'put', key, value }],
      })
      if (!marked.committed) return
      queueRow = { key, version: marked.version }
    }
    if (mayHaveFanOuts && !(await deleteFanOuts(store, this.#saga, id, [queueRow]))) return
    while (steps.length > ROWS_PER_COMMIT) {
      await store.commit({ comparisons: [queueRow], operations: steps.splice(0, ROWS_PER_COMMIT) })
    }
    const rows = (['end', 'in', 'run'] as const).map((part) => rowKey(this.#saga, part, id))
    const operations = [...steps, ...[...rows, key].map((each): Operation => ({ kind: 'delete', key: each }))]
    await store.commit({ comparisons: [queueRow], operations })
  }
}
