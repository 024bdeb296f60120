import type { BlockContext } from '../../core/block-context.ts'
import type { Session } from '../../core/claim/claim-session.ts'
import { nextTick } from '../../core/shared-timers.ts'
import { HOLDER_POLL_MS } from './job-scanner.ts'
import { HINTED_POLL_MS, type QueueHints } from './queue-hints.ts'
import type { QueueScans, Scan } from './queue-scans.ts'

/** What the worker does next: `claim` a row that it has heard of, `wait` because it has caught up, or else `scan`. */
type Step = 'claim' | 'wait' | 'scan'

interface Dependencies {
  readonly hints: QueueHints
  readonly scans: QueueScans
  /** Called with the key of each row that a hint names; see `HintedRow.key`. */
  readonly onHint: (key: Uint8Array) => void
}

/** How an idle worker waits while its store sends hints: it claims what they name, and scans only at intervals. */
export class HintWait {
  /** Whether the worker is looking for jobs that it was not asked to claim. */
  isSteppingIn = false
  readonly #context: BlockContext
  readonly #dependencies: Dependencies
  #next: Step = 'scan'
  /** When the next scan is due for a delayed job, and when the next periodic one is. */
  #rescanAtMs = 0
  #pollAtMs = 0

  constructor(context: BlockContext, dependencies: Dependencies) {
    this.#context = context
    this.#dependencies = dependencies
  }

  /** Returns the next step, and forgets it, so that a scan follows a step that fails. */
  takeStep(): Step {
    const step = this.#next
    this.#next = 'scan'
    return this.#dependencies.hints.isSubscribed && this.#nowMs < this.#scanAtMs ? step : 'scan'
  }

  expectJob(): void {
    this.#next = 'claim'
  }

  caughtUp(): void {
    if (this.#next === 'scan') this.#next = 'wait'
  }

  requestScan(): void {
    this.#rescanAtMs = 0
  }

  readHints(): void {
    const { hints, onHint } = this.#dependencies
    for (const { kind, rows } of hints.take()) {
      for (const { key } of rows) onHint(key)
      if (kind === 'scan') this.requestScan()
    }
  }

  async wait(signal: AbortSignal): Promise<false> {
    const { hints, onHint } = this.#dependencies
    const overdue = await hints.wait(this.#scanAtMs, signal)
    for (const { key } of overdue) onHint(key)
    this.isSteppingIn = overdue.length > 0
    this.caughtUp()
    return false
  }

  /** The periodic scan finds the jobs whose hints were lost, and those of dead workers. */
  pollIfDue(): void {
    if (this.#nowMs < this.#pollAtMs) return
    this.isSteppingIn = true
    this.#dependencies.scans.requestFullCheck(HOLDER_POLL_MS)
  }

  scheduleScans({ lease }: Session, { state, rescanInMs }: Scan): void {
    // No hint reports a claim, so the worker must find it by itself before the lease of its holder can end.
    const idleMs = Math.min(HINTED_POLL_MS, Math.max(HOLDER_POLL_MS, lease.ttlMs / 2))
    this.#pollAtMs = nextTick(
      this.#nowMs,
      this.#dependencies.scans.recovery.hasAgingClaims ? HOLDER_POLL_MS : idleMs,
    )
    this.#rescanAtMs = state === 'backlog' ? 0 : this.#nowMs + rescanInMs
  }

  get #scanAtMs(): number {
    return Math.min(this.#rescanAtMs, this.#pollAtMs)
  }

  get #nowMs(): number {
    return this.#context.runtime.clock.monotonicMs()
  }
}
