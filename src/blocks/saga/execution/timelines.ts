import type { Journal } from '../storage/journal.ts'
import type { StepRecord } from '../storage/saga-rows.ts'
import { type HandlerCall, isInRunningHandler, type PendingCall } from './call-frame.ts'
import type { Waiting } from './in-flight.ts'
import { Ranks } from './ranks.ts'
import { Timeline, type TimelineDependencies } from './timeline.ts'

type Dependencies = Omit<TimelineDependencies, 'isOver' | 'ranks'>

/**
 * The timeline of the saga function, and one for each call of a handler that calls steps itself. A replay does not run
 * such a handler, so its events have no place in the function's order.
 */
export class Timelines {
  readonly main: Timeline
  readonly #nested = new Map<HandlerCall, Timeline>()
  readonly #steps: ReadonlyMap<string, StepRecord>
  readonly #isCalled: (step: string) => boolean
  readonly #dependencies: Dependencies

  constructor(
    steps: ReadonlyMap<string, StepRecord>,
    isCalled: (step: string) => boolean,
    dependencies: Dependencies,
  ) {
    this.#steps = steps
    this.#isCalled = isCalled
    this.#dependencies = dependencies
    this.main = this.#create()
  }

  of({ frame: { handler } }: Pick<PendingCall, 'frame'>): Timeline {
    if (handler === undefined) return this.main
    if (!this.#nested.has(handler)) this.#nested.set(handler, this.#create(handler))
    return this.#nested.get(handler)!
  }

  get isBusy(): boolean {
    return this.#all().some(({ isBusy }) => isBusy)
  }

  get waits(): readonly Waiting[] {
    return this.#all().flatMap(({ waits }) => waits)
  }

  advance(): void {
    this.main.advance()
    for (const [handler, timeline] of this.#nested) {
      if (handler.isOver && !timeline.hasPendingCalls) this.#nested.delete(handler)
      else timeline.advance()
    }
  }

  close(): void {
    for (const timeline of this.#all()) timeline.close()
  }

  // V8 allocates a function that is assigned to a property in the old generation. As a field, this one would keep
  // every execution alive until a major collection.
  #create(handler?: HandlerCall): Timeline {
    const dependencies = this.#dependencies
    return new Timeline({
      ...dependencies,
      originMs: handler === undefined ? dependencies.originMs : dependencies.runtime.clock.wallMs(),
      ranks: new Ranks(this.#steps, handler?.step, this.#isCalled),
      isOver: () => dependencies.inFlight.isOver && !isInRunningHandler(handler),
    })
  }

  #all(): Timeline[] {
    return [this.main, ...this.#nested.values()]
  }
}

/** When the function began. Only the first generation stores that, and a later one begins with its first step. */
export function startTimeOf({ run, steps }: Journal, nowMs: number): number {
  if (!run.generation) return Math.min(run.startedAt, nowMs)
  let originMs = nowMs
  for (const { beganAt } of steps.values()) originMs = Math.min(originMs, beganAt)
  return originMs
}

export function wasCutOff({ claimed, run: { interrupted, generation }, steps }: Journal): boolean {
  if (claimed.isRecovered) return true
  if (interrupted === undefined || interrupted.generation !== generation) return false
  return steps.get(interrupted.step)?.end === undefined
}
