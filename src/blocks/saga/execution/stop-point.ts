import type { Journal } from '../storage/journal.ts'
import { type Frontier, PATCH_PREFIX, type StepRecord } from '../storage/saga-rows.ts'

/** How far a replay has got: the highest `order` and the latest end among the steps that have returned. */
export interface Position {
  readonly order: number
  readonly endedAt: number
}

/**
 * Follows a replay until it is back where the run had stopped. Until then the function runs code that belongs to the run's
 * past, and only changed code can fail, end or begin a new step there.
 *
 * The point is the latest recorded step, and the steps of the stored `Frontier` unless the run has moved on since. Records
 * with `isAdded` do not count.
 */
export class StopPoint {
  /** Whether an operator has accepted that the function does not get back. */
  readonly isWaived: boolean
  /** Whether that was by `acceptChanges`. A retry of the first step also waives the point, because nothing precedes it. */
  readonly acceptsChanges: boolean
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
  /** The steps that have begun, and that the function has not called, in the order in which they began. */
  readonly #missed = new Map<string, Pick<StepRecord, 'beganAt' | 'order'> & { readonly isTimed: boolean }>()
  readonly #lastOrder: number
  /** The steps at which the run stood. Once one returns, the function has left the recorded steps behind. */
  readonly #open: ReadonlySet<string>
  #position: Position = { order: -1, endedAt: 0 }
  readonly #uncalled = new Set<string>()
  /** The calls of steps that were not recorded when the replay started, until they return. */
  readonly #added = new Set<string>()
  #hasContinued: boolean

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
    this.#open = new Set([...this.#beside, ...awaited.flatMap(([name, { end }]) => (end ? [] : name))])
    this.#lastOrder = latest?.[1].order ?? -1
    // A repair reopens steps under their old orders, so only times show that they have passed those of a `catch` block.
    for (const [name, { order, beganAt, isAdded }] of own.sort(
      ([, left], [, right]) => left.order - right.order,
    ))
      if (!isAdded)
        this.#missed.set(name, { order, beganAt, isTimed: order < (run.repaired?.nextOrder ?? 0) })
    // A step without an undo has no record during its first attempt, but a shutdown that interrupts it stores its name.
    const { at, round } = run.interrupted ?? {}
    if (this.#next.has(interrupted!) && at !== undefined && round === run.round)
      this.#missed.set(interrupted!, { order: Infinity, beganAt: at, isTimed: true })
    this.#hasContinued = this.#awaited.size + this.#next.size === 0
  }

  /** Whether the function is back. It may then return. */
  get isReached(): boolean {
    return this.#uncalled.size === 0
  }

  /** Whether the function may also throw. Until a step that it was waiting for returns, it runs code that has succeeded. */
  get isPassed(): boolean {
    return this.isReached && this.#hasContinued
  }

  get position(): Position {
    return this.#position
  }

  /** Whether a step without a record, which the function has called at this position, may begin. */
  admits(name: string, position: Position): boolean {
    if (this.acceptsChanges) return true
    if (!this.isReached && !this.isWaived) return false
    return this.#next.has(name) || this.missedAfter(position) === undefined
  }

  /**
   * The first step that began after this position, and that the function has not called. A new step at that position may
   * be the same one under another name, even if a parallel branch has reached the stop point.
   */
  missedAfter({ order, endedAt }: Position): string | undefined {
    for (const [name, step] of this.#missed)
      if (step.order > order && !(step.isTimed && step.beganAt < endedAt)) return name
    return undefined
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
    this.#missed.delete(name)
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
    if (this.#missed.size > 0) this.#advance(name)
    if (this.isPassed) return
    const wasAdded = this.#added.delete(name)
    const isAwaited = this.#awaited.has(name) || this.#beside.has(name)
    // A timer that began early also ends while a new step is held, which proves nothing.
    if (isAwaited && this.#added.size === 0) this.#uncalled.delete(this.#optional!)
    if (!(isAwaited || wasAdded || !this.#steps.has(name)) || name.startsWith(PATCH_PREFIX)) return
    this.#hasContinued ||= this.isReached
  }

  #advance(name: string): void {
    const record = this.#steps.get(name)
    if (record === undefined || record.isAdded || record.inside !== undefined) return
    this.#position = {
      order: Math.max(this.#position.order, record.order, this.#open.has(name) ? this.#lastOrder : -1),
      endedAt: Math.max(this.#position.endedAt, record.endedAt ?? 0),
    }
  }
}

function isCurrent(
  frontier: Frontier | undefined,
  generation: number | undefined,
  latest?: StepRecord,
): boolean {
  if (frontier === undefined || frontier.generation !== generation) return false
  return latest === undefined || latest.order < (frontier.nextOrder ?? Math.max(-1, ...frontier.orders) + 1)
}
