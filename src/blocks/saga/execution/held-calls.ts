import type { Journal } from '../storage/journal.ts'
import { nextOrderOf } from '../storage/saga-rows.ts'
import type { PendingCall } from './call-frame.ts'
import type { Position, StopPoint } from './stop-point.ts'

/** How long a replay waits for another branch before the run is stuck, and in each later replay that stops there too. */
const PATIENCE_MS = {
  sequential: { first: 5_000, again: 0 },
  parallel: { first: 60_000, again: 1_000 },
} as const

interface Held {
  readonly call: PendingCall
  readonly position: Position
  readonly release: () => void
}

/**
 * The calls that would write a new record in the run's past. Unchanged code makes them too: after a crash, a branch may
 * get to its next step before another has replayed its own. So they wait, and continue in order once the replay is back.
 */
export class HeldCalls {
  readonly #journal: Journal
  readonly #stopPoint: StopPoint
  readonly #nowMs: () => number
  readonly #held: Held[] = []
  #untilMs: number | undefined
  #regainSlot: (() => void) | undefined

  constructor(journal: Journal, stopPoint: StopPoint, nowMs: () => number) {
    this.#journal = journal
    this.#stopPoint = stopPoint
    this.#nowMs = nowMs
  }

  /** The call that keeps the others waiting. */
  get first(): PendingCall | undefined {
    return this.#held[0]?.call
  }

  /** The recorded step that the function was expected to call instead. */
  get expected(): string | undefined {
    return this.#held[0] && this.#stopPoint.missedAfter(this.#held[0].position)
  }

  /** What the function has done that the journal does not show. */
  get change(): string | undefined {
    const { first } = this
    return first && `${first.isRace ? 'decides the race' : 'begins the new step'} ${first.name}`
  }

  /** Returns undefined if the call may begin at once. */
  hold(call: PendingCall, position: Position): Promise<void> | undefined {
    if (this.#held.length === 0 && this.#stopPoint.admits(call.name, position)) return undefined
    return new Promise((release) => this.#held.push({ call, position, release }))
  }

  /** Called when the replay has advanced. If the calls may continue, the result resolves when they do. */
  reconsider(): Promise<void> | undefined {
    this.#untilMs = undefined
    if (!this.#held.every(({ call, position }) => this.#stopPoint.admits(call.name, position)))
      return undefined
    this.#regainSlot?.()
    this.#regainSlot = undefined
    const released = this.#held.splice(0)
    return this.#journal.claimed.regainSlot().then(() => {
      for (const { release } of released) release()
    })
  }

  /**
   * Called when nothing is in flight. A branch that awaits something other than a step is invisible, so the run stays
   * open until the returned time. It gives up its slot, because a deploy may affect many runs at once.
   */
  awaitBranches(): number {
    const { change } = this
    if (change === undefined) return 0
    const { claimed, run } = this.#journal
    const { first, again } = PATIENCE_MS[hasParallelSteps(this.#journal) ? 'parallel' : 'sequential']
    this.#regainSlot ??= claimed.yieldSlot()
    this.#untilMs ??= this.#nowMs() + (run.replayFailures?.reason?.includes(change) ? again : first)
    return this.#untilMs
  }
}

/** A gap in the orders is a step that was running beside a later one when its worker died. */
export const hasParallelSteps = ({ run, steps }: Journal): boolean =>
  (run.frontier?.orders.length ?? 0) > 1 ||
  steps.size < nextOrderOf(steps) ||
  [...steps.values()].some(({ isConcurrent }) => isConcurrent)
