import type { BlockRuntime } from '../../core/block-context.ts'
import type { StepRecord } from '../storage/saga-rows.ts'
import { hasLost, isRacing, type PendingCall } from './call-frame.ts'
import type { InFlight } from './in-flight.ts'
import { nextIteration } from './race-timeline.ts'

/**
 * The increment between the ranks (completion timestamps) of steps that end within one millisecond. It is a power of
 * two, so that sums are exact in floating point.
 */
const RANK_STEP = 2 ** -10

interface Completion {
  readonly rank: number
  readonly order: number
  /** Lets the step return to the saga function. Set once its result is stored and decoded. */
  deliver?: () => void
}

/**
 * Returns a step's rank: the number that orders it among the completed steps of its saga, normally its end time. A
 * sleep ranks after the other steps that ended in the same millisecond.
 */
export function rankOf({ rank, kind, end, endedAt, untilMs = 0, beganAt = 0 }: Partial<StepRecord>): number {
  if (rank !== undefined) return rank
  if (kind === 'sleep' || end === undefined) return Math.max(endedAt ?? untilMs, beganAt) + 0.5
  return endedAt ?? beganAt
}

/**
 * Delivers the results of parallel steps in the order in which the steps completed, one per event-loop iteration, so
 * that a replay sees the same order as the first run. It does not wait for a recorded step that the saga function has
 * not called, because a code change may have removed that step.
 */
export class CompletionOrder {
  readonly #runtime: BlockRuntime
  readonly #inFlight: InFlight
  readonly #onEmpty: () => void
  readonly #isCalled: (name: string) => boolean
  readonly #completions = new Map<PendingCall, Completion>()
  /** The steps recorded by earlier runs of the saga, in reverse order of completion. */
  readonly #earlier: { readonly name: string; readonly rank: number }[] = []
  #lastRank = 0
  #isScheduled = false

  constructor(
    runtime: BlockRuntime,
    inFlight: InFlight,
    run: {
      readonly steps: ReadonlyMap<string, StepRecord>
      readonly isCalled: (name: string) => boolean
      readonly onEmpty: () => void
    },
  ) {
    this.#runtime = runtime
    this.#inFlight = inFlight
    this.#isCalled = run.isCalled
    this.#onEmpty = run.onEmpty
    for (const [name, record] of run.steps) {
      if (record.end !== undefined) this.#lastRank = Math.max(this.#lastRank, rankOf(record))
      if (record.inside === undefined) this.#earlier.push({ name, rank: rankOf(record) })
    }
    this.#earlier.sort((left, right) => right.rank - left.rank)
  }

  /** Whether a step has ended whose result has not been returned to the saga function yet. */
  get isBusy(): boolean {
    return this.#completions.size > 0
  }

  /**
   * Places a step that ends now after all others in the completion order, even if the clock has gone back. Returns the
   * record to store.
   */
  ranked<Entry extends Partial<StepRecord>>(call: PendingCall, record: Entry): Entry {
    if (record.end === undefined) return record
    const rank = Math.max(rankOf(record), this.#lastRank + RANK_STEP)
    this.#add(call, { rank, order: 0 })
    return rank === rankOf(record) ? record : { ...record, rank }
  }

  /**
   * Reserves a finished step's place in the completion order. Steps that completed later do not return until this one
   * has.
   */
  expect(call: PendingCall, record: StepRecord): void {
    this.#add(call, { rank: rankOf(record), order: record.order })
  }

  /**
   * Removes a step from the completion order, because it has returned or thrown, or its outcome could not be stored.
   */
  withdraw(call: PendingCall): void {
    if (this.#completions.delete(call)) this.#advance()
  }

  /** Waits until it is this step's turn to return to the saga function. Returns undefined if it need not wait. */
  turn(call: PendingCall): Promise<void> | undefined {
    const completion = this.#completions.get(call)
    if (completion === undefined) return undefined
    while (this.#earlier.length > 0 && this.#isCalled(this.#earlier.at(-1)!.name)) this.#earlier.pop()
    const isNext = completion.rank < (this.#earlier.at(-1)?.rank ?? Number.POSITIVE_INFINITY)
    // If this is the only completed step and it is next, return at once, so that sequential steps do not cost an
    // event-loop iteration.
    if (isNext && this.#completions.size === 1) return void this.withdraw(call)
    return new Promise((resolve) => {
      completion.deliver = resolve
      this.#advance()
    })
  }

  #add(call: PendingCall, completion: Completion): void {
    this.#lastRank = Math.max(this.#lastRank, completion.rank)
    const { branch, handler } = call.frame
    // Do not add a step that is in an undecided `steps.race`, because `RaceTimeline` orders those. Also skip a step in
    // a losing race branch or inside another step's handler, because a replay might never call it.
    if (handler === undefined && !isRacing(branch) && !hasLost(branch))
      this.#completions.set(call, completion)
  }

  #advance(): void {
    if (this.#completions.size === 0) return this.#onEmpty()
    if (this.#isScheduled) return
    this.#isScheduled = true
    void this.#inFlight.track(async () => {
      await nextIteration(this.#runtime)
      this.#isScheduled = false
      let first: [PendingCall, Completion] | undefined
      for (const each of this.#completions) {
        if (first === undefined || (each[1].rank - first[1].rank || each[1].order - first[1].order) < 0)
          first = each
      }
      if (first?.[1].deliver === undefined) return
      first[1].deliver()
      this.withdraw(first[0])
    })
  }
}
