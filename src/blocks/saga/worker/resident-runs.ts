import type { Timer } from '../../../runtime/runtime.ts'
import type { BlockContext } from '../../core/block-context.ts'
import type { Residency } from '../execution/execution-options.ts'
import type { Suspension } from '../execution/in-flight.ts'
import { firstFailing, stuckStep } from '../storage/failing-steps.ts'
import type { Inbox } from '../storage/inbox.ts'
import type { Journal } from '../storage/journal.ts'
import { NEVER, WAITS_SHOWN_MAX } from '../storage/saga-rows.ts'
import type { Execution } from './execution.ts'
import type { SagaDefinition } from './saga-definition.ts'

/** The longest wait in memory. A wait of a minute ends up to a millisecond later, because its end is rounded up. */
const WAIT_MS_MAX = 60_001
/** A journal with this many steps is costly to replay, so its run also spends the beginning of a longer wait in memory. */
const LONG_JOURNAL_STEPS = 50
/** No other worker can take a run that waits in memory, so their number is proportional to the worker's concurrency. */
const RUNS_PER_SLOT = 10
const BYTES_MAX = 64 << 20

/** The runs that wait in the memory of one worker. They keep their claims, and free their concurrency slots. */
export class ResidentRuns {
  readonly context: BlockContext
  readonly #runsMax: number
  /** The runs that wait now, with the sizes of their journals. */
  readonly #sizes = new Map<ResidentRun, number>()
  #sizeBytes = 0
  #isClosed: boolean

  constructor(context: BlockContext, { concurrency, replaysEachStep, isInternal, perKey }: SagaDefinition) {
    this.context = context
    this.#runsMax = RUNS_PER_SLOT * concurrency
    // A rate limit counts each resumption, and only the queue can apply it.
    this.#isClosed = replaysEachStep || isInternal || perKey?.perSecond !== undefined
  }

  admit(journal: Journal, execution: () => Execution): ResidentRun | undefined {
    return this.#isClosed || journal.claimed.isLimited ? undefined : new ResidentRun(this, journal, execution)
  }

  /** Suspends the runs that wait, and admits no others. */
  close(): void {
    this.#isClosed = true
    for (const run of this.#sizes.keys()) run.reconsider()
  }

  /** Returns false if there is no room. Retries have twice the room, because suspending them skips `finally` blocks. */
  enter(run: ResidentRun, sizeBytes: number, isRetry: boolean): boolean {
    this.leave(run)
    const factor = isRetry ? 2 : 1
    const hasRoom =
      this.#sizes.size < factor * this.#runsMax && this.#sizeBytes + sizeBytes <= factor * BYTES_MAX
    if (this.#isClosed || !hasRoom) return false
    this.#sizes.set(run, sizeBytes)
    this.#sizeBytes += sizeBytes
    return true
  }

  leave(run: ResidentRun): void {
    this.#sizeBytes -= this.#sizes.get(run) ?? 0
    this.#sizes.delete(run)
  }
}

interface Wait {
  readonly untilMs: number
  readonly inbox: Inbox
  /** The write that shows the run as waiting. */
  readonly stored: Promise<void>
}

/** Keeps one execution alive through its short waits. */
export class ResidentRun implements Residency, Disposable {
  readonly #residents: ResidentRuns
  readonly #journal: Journal
  readonly #execution: () => Execution
  #wait: Wait | undefined
  #resuming: Promise<void> | undefined
  /** Ends the stay of a run whose wait is long. */
  #timer: Timer | undefined
  #isOver = false

  constructor(residents: ResidentRuns, journal: Journal, execution: () => Execution) {
    this.#residents = residents
    this.#journal = journal
    this.#execution = execution
  }

  get isWaiting(): boolean {
    return this.#wait !== undefined
  }

  /** The end of the current wait, unless a message has arrived since it began. */
  get undisturbedUntilMs(): number | undefined {
    return this.#wait?.inbox === this.#journal.inbox ? this.#wait.untilMs : undefined
  }

  stay(waits: Suspension): boolean {
    const { runtime } = this.#residents.context
    const journal = this.#journal
    const { claimed, inbox, steps } = journal
    if (claimed.mustRequeue) return false
    const { hasRetry = false } = waits
    const nowMs = runtime.clock.wallMs()
    const isShort = waits.untilMs - nowMs <= WAIT_MS_MAX
    if (!isShort && (this.#isOver || steps.size < LONG_JOURNAL_STEPS)) return false
    // Only a suspension shows the run as stuck.
    if (stuckStep(steps, waits.for) !== undefined) return false
    // Only a suspension resets the count of lost claims, and offers a refused message to other workers.
    if (!hasRetry && (claimed.isRecovered || this.#execution().reofferAtMs < NEVER)) return false
    if ((inbox.suspendUntil ?? 0) > nowMs || !this.#residents.enter(this, journal.sizeBytes, hasRetry))
      return false
    const untilMs = Math.ceil(Math.min(waits.untilMs, NEVER))
    if (this.#wait?.untilMs === untilMs) {
      this.#wait = { ...this.#wait, inbox }
      return true
    }
    this.#timer?.cancel()
    if (!isShort) this.#timer = runtime.timer(WAIT_MS_MAX, () => this.#expire())
    claimed.freeSlot()
    const execution = this.#execution()
    const { run } = journal
    const waiting = {
      ...run,
      waitsFor: waits.for.slice(0, WAITS_SHOWN_MAX),
      inMemory: { untilMs, dueAt: run.dueAt },
      frontier: execution.frontierAt(waits.for),
      failing: firstFailing(steps, waits.for),
      replayFailures: undefined,
    }
    this.#wait = { untilMs, inbox, stored: execution.track(() => journal.writeRun(waiting)) }
    return true
  }

  resume(): Promise<void> | undefined {
    const wait = this.#wait
    if (wait === undefined) return this.#resuming
    this[Symbol.dispose]()
    this.#resuming = this.#regainSlot(wait).finally(() => (this.#resuming = undefined))
    return this.#resuming
  }

  async #regainSlot({ untilMs, stored }: Wait): Promise<void> {
    const journal = this.#journal
    await stored
    // Readers know from the clock that a timer has ended. Only an earlier end needs a write.
    if (untilMs > this.#residents.context.runtime.clock.wallMs())
      await journal.writeRun({ ...journal.run, waitsFor: undefined, inMemory: undefined })
    await journal.claimed.regainSlot()
  }

  reconsider(): void {
    this.#execution().reconsider()
  }

  #expire(): void {
    this.#isOver = true
    this.reconsider()
  }

  [Symbol.dispose](): void {
    this.#timer?.cancel()
    this.#wait = undefined
    this.#isOver = false
    this.#residents.leave(this)
  }
}
