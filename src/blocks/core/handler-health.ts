import type { BackgroundTask, HandlerProblem } from './background-task.ts'
import type { BlockContext } from './block-context.ts'
import { FailureLog } from './failure-log.ts'
import { BACKOFF_MS_MAX, LONG_FAILURE_MS } from './failure-policy.ts'
import type { EntryFields } from './log.ts'
import { reportTrouble, type TroubleReport } from './monitor.ts'
import type { OnTrouble } from './trouble.ts'

/** Bounds the memory of an outage. One failing job is enough to keep its worker `degraded`. */
const FAILING_MAX = 1_000
/** How long failing work is remembered at least, after its retry was due. Another worker may have finished it. */
const REMEMBERED_MS_MIN = 5_000

interface HealthOptions {
  readonly where: string
  /** The worker's entry in `dure.health()`. */
  readonly task: BackgroundTask
  /** Whether the block tells `onTrouble` of a long failure in its own way, as a saga does with `stuck`. */
  readonly reportsItself?: boolean
  readonly onTrouble?: OnTrouble | undefined
}

export interface FailedAttemptReport {
  /** Identifies the job, event or step among those of its worker. */
  readonly id: string
  /** How messages name it, such as `job 7`. */
  readonly work: string
  readonly error: unknown
  /** The `failedAt` of its `AttemptCounts`. */
  readonly failedAt: number
  /** The time until its retry. */
  readonly delayMs: number
  readonly fields?: Partial<EntryFields>
}

/**
 * Makes the failing and the hanging handlers of one worker visible: in `dure.health()` at once, in the log without
 * flooding it, and to `onTrouble` once for each outage.
 */
export class HandlerHealth extends FailureLog {
  readonly #context: BlockContext
  readonly #options: HealthOptions
  /** In the order of their latest failures. */
  readonly #failing = new Map<string, HandlerProblem & { readonly untilMs: number }>()
  /** It has a limit of its own, so that failed attempts do not crowd the reports out of the log. */
  readonly #reports: FailureLog
  readonly #hanging = new Set<HandlerProblem>()
  /** When the outage that `onTrouble` knows of is over, unless a long failure recurs. */
  #reportedUntilMs = Number.NEGATIVE_INFINITY

  constructor(context: BlockContext, options: HealthOptions) {
    super(context)
    this.#context = context
    this.#options = options
    this.#reports = new FailureLog(context)
    options.task.includeHandlers(() => this.#problem())
  }

  /** Records an attempt that has failed, and will be retried. */
  failed({ id, work, error, failedAt, delayMs, fields }: FailedAttemptReport): void {
    const { where, onTrouble, reportsItself } = this.#options
    const nowMs = this.#context.runtime.clock.wallMs()
    // Work that a later add has replaced starts its retries again, but has been failing for longer.
    const before = this.#failing.get(id)
    const sinceMs =
      before !== undefined && before.untilMs >= nowMs ? Math.min(before.sinceMs, failedAt) : failedAt
    const failingMs = nowMs - sinceMs
    const untilMs = nowMs + delayMs + Math.min(Math.max(failingMs, REMEMBERED_MS_MIN), BACKOFF_MS_MAX)
    this.#failing.delete(id)
    this.#failing.set(id, { error, sinceMs, untilMs })
    if (this.#failing.size > FAILING_MAX) this.#failing.delete(this.#failing.keys().next().value!)
    if (reportsItself || failingMs < LONG_FAILURE_MS) return
    if (nowMs > this.#reportedUntilMs) {
      const summary = `${work} keeps failing, and is still being retried`
      reportTrouble(this.#context, onTrouble, { kind: 'failing', where, error, summary, fields })
    }
    this.#reportedUntilMs = Math.max(this.#reportedUntilMs, untilMs + BACKOFF_MS_MAX)
  }

  /** Records that some work no longer fails here: it has succeeded, snoozed, ended or moved to another worker. */
  ended(id: string): void {
    if (this.#failing.size > 0) this.#failing.delete(id)
  }

  /** Tells `onTrouble` of work that keeps failing, for a block that `reportsItself`. */
  report(report: TroubleReport): void {
    this.#reports.reportTrouble(this.#options.onTrouble, report)
  }

  /** Makes the worker `degraded` because of a handler that began to hang `agoMs` ago, until the result is disposed. */
  hangs(error: Error, agoMs: number): Disposable {
    const problem = { error, sinceMs: this.#context.runtime.clock.wallMs() - agoMs }
    this.#hanging.add(problem)
    return { [Symbol.dispose]: () => void this.#hanging.delete(problem) }
  }

  /** The latest error, and the start of the oldest problem. */
  #problem(): HandlerProblem | undefined {
    const nowMs = this.#context.runtime.clock.wallMs()
    for (const [id, { untilMs }] of this.#failing) if (untilMs < nowMs) this.#failing.delete(id)
    const problems = [...this.#failing.values(), ...this.#hanging]
    if (problems.length === 0) return undefined
    return {
      error: problems.at(-1)!.error,
      sinceMs: problems.reduce((earliest, { sinceMs }) => Math.min(earliest, sinceMs), nowMs),
    }
  }
}
