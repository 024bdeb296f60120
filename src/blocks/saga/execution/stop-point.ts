import type { Journal } from '../storage/journal.ts'
import { type Frontier, PATCH_PREFIX, type StepRecord } from '../storage/saga-rows.ts'

/**
 * Follows a replay until it is back where the run had stopped. Until then the function runs code that belongs to the run's
 * past, and only changed code can fail, end or begin a new wait there.
 *
 * The point is the latest recorded step, and the steps of the stored `Frontier` unless the run has moved on since. Steps
 * that were added in the run's past do not count.
 */
export class StopPoint {
  /** Whether an operator has accepted that the function does not get back. */
  readonly isWaived: boolean
  /** Whether that was by `acceptChanges`. A retry of the first step also waives the point, because nothing precedes it. */
  readonly acceptsChanges: boolean
  readonly #isStrict: boolean
  readonly #steps: Journal['steps']
  /** The steps that the run was waiting for. */
  readonly #awaited: ReadonlySet<string>
  /** The steps that were in flight beside those. */
  readonly #beside: ReadonlySet<string>
  /** The recorded steps and patches after the latest one that the function has called, the first last. */
  readonly #ahead: (Pick<StepRecord, 'order' | 'isAdded'> & { readonly name: string })[]
  /** Steps without a record that the run was about to begin. */
  readonly #next: ReadonlySet<string>
  /** The latest step, unless the run still waits for it. New code may have removed it. */
  readonly #optional: string | undefined
  /** The recorded steps that only wait. */
  readonly #waits: ReadonlySet<string>
  readonly #uncalled = new Set<string>()
  /** The calls of steps that were not recorded when the replay started, until they return. */
  readonly #added = new Set<string>()
  #hasContinued: boolean
  #hasLeftWaits = false

  constructor({ run, steps }: Journal) {
    const own = [...steps].filter(([, { inside }]) => inside === undefined)
    let latest: readonly [string, StepRecord] | undefined
    for (const step of own) if (!step[1].isAdded && step[1].order >= (latest?.[1].order ?? 0)) latest = step
    const frontier = isCurrent(run.frontier, run.generation, latest?.[1]) ? run.frontier : undefined
    const orders = new Set(frontier?.orders)
    const awaited = own.filter(([, { order }]) => orders.has(order))
    const interrupted = run.interrupted?.generation === run.generation ? run.interrupted?.step : undefined
    const next = [...(frontier?.next ?? []), ...(interrupted === undefined ? [] : [interrupted])]
    this.#steps = steps
    this.#waits = new Set(own.filter(([, record]) => isPlainWait(record)).map(([name]) => name))
    this.#awaited = new Set(awaited.map(([name]) => name))
    const beside = new Set(frontier?.beside)
    // A step that was cut short had an end when the frontier was stored, and a retry has reopened it since.
    for (const [, { order, earlier }] of own) if (earlier !== undefined) beside.add(order)
    // A worker that closed during a step has stored no frontier, so any open step may have been in flight.
    const isCutOff = frontier === undefined && next.some((name) => !steps.has(name))
    for (const [, { order, end, kind }] of isCutOff ? own : [])
      if (end === undefined && kind !== 'sleep') beside.add(order)
    this.#beside = new Set(own.filter(([, { order }]) => beside.has(order)).map(([name]) => name))
    this.#ahead = own
      .map(([name, { order, isAdded }]) => ({ name, order, isAdded }))
      .sort((left, right) => right.order - left.order)
    this.#next = new Set(next.filter((name) => !steps.has(name)))
    for (const [name, { end }] of awaited) if (end === undefined) this.#uncalled.add(name)
    this.#optional = latest === undefined || this.#uncalled.has(latest[0]) ? undefined : latest[0]
    if (this.#optional !== undefined) this.#uncalled.add(this.#optional)
    this.isWaived = frontier?.isWaived === true
    this.acceptsChanges = this.isWaived && frontier?.beside === undefined
    this.#isStrict = frontier?.isStrict === true
    this.#hasContinued = this.#awaited.size + this.#next.size === 0
  }

  /** Whether the function is back. It may then begin waits, and return. */
  get isReached(): boolean {
    return this.#uncalled.size === 0
  }

  /** Whether the function may also throw. Until a step that it was waiting for returns, it runs code that has succeeded. */
  get isPassed(): boolean {
    return this.isReached && this.#hasContinued
  }

  /**
   * Whether the function has gone on without the sleeps and receives at which the run stood: a step has returned, and only
   * such waits were left to call. They have had no effect, so the function may return.
   */
  get hasLeftWaits(): boolean {
    return this.#hasLeftWaits
  }

  /**
   * Whether even a plain step may not be added here. That is so where the run took a patch that this code does not know,
   * as after a rollback: the step probably does what the patched branch has done.
   */
  get isStrict(): boolean {
    return this.#isStrict || this.#ahead.at(-1)?.name.startsWith(PATCH_PREFIX) === true
  }

  /** Whether the function has yet to call a step that has begun and not succeeded. A patch must not lead it around that step. */
  get isBeforeOpenStep(): boolean {
    return this.#ahead.some(({ name }) => this.#beside.has(name))
  }

  /** The step that the function has yet to get past. */
  get step(): string | undefined {
    return [...this.#uncalled, ...this.#awaited, ...this.#next][0]
  }

  /** A step that the run is waiting for, and that the function has not called. */
  get missingWait(): string | undefined {
    return [...this.#uncalled].find((name) => name !== this.#optional)
  }

  called(name: string): void {
    const record = this.#steps.get(name)
    while (record !== undefined && !record.isAdded && (this.#ahead.at(-1)?.order ?? Infinity) <= record.order)
      this.#ahead.pop()
    if (this.#ahead.at(-1)?.name === name) this.#ahead.pop()
    if (this.isPassed) return
    if (record === undefined || record.isAdded) this.#added.add(name)
    this.#uncalled.delete(name)
    if (this.#next.has(name)) this.#uncalled.delete(this.#optional!)
  }

  /** Records that the function has received the result or the error of a step. */
  returned(name: string): void {
    if (this.isPassed) return
    const wasAdded = this.#added.delete(name)
    const isAwaited = this.#awaited.has(name) || this.#beside.has(name)
    // A timer that began early also ends while an added step runs, which proves nothing.
    if (isAwaited && this.#added.size === 0) this.#uncalled.delete(this.#optional!)
    if (!(isAwaited || wasAdded || !this.#steps.has(name)) || name.startsWith(PATCH_PREFIX)) return
    this.#hasContinued ||= this.isReached
    const left = (): string[] => [
      ...this.#uncalled,
      ...this.#ahead.flatMap((step) => (step.isAdded ? [] : step.name)),
    ]
    this.#hasLeftWaits ||= left().every((step) => this.#waits.has(step))
  }
}

/** Whether this is a sleep, or a `receive` that has taken no message. */
const isPlainWait = ({ kind, untilMs, failures, undo, end }: StepRecord): boolean =>
  kind === 'sleep' || (untilMs !== undefined && (failures ?? undo ?? end) === undefined)

function isCurrent(
  frontier: Frontier | undefined,
  generation: number | undefined,
  latest?: StepRecord,
): boolean {
  if (frontier === undefined || frontier.generation !== generation) return false
  return latest === undefined || latest.order < (frontier.nextOrder ?? Math.max(-1, ...frontier.orders) + 1)
}
