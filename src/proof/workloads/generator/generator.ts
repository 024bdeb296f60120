import type { Random } from '../../../runtime/random.ts'
import type { HistoryValue } from '../../verify/history/event.ts'

/** The operation that a process should invoke. */
export interface Request {
  readonly f: string
  readonly value: HistoryValue
  /** The object of the operation, in histories that have several independent objects. */
  readonly key?: HistoryValue
}

/**
 * Decides what each process does next. The load of a test is composed from small generators.
 *
 * ```ts
 * const load = timeLimit(60_000, stagger(10, mix([reads, writes])))
 * ```
 *
 * A generator is stateful, so each run creates its own. Its only source of randomness is `Asking.random`, so the same
 * seed gives the same load.
 */
export interface Generator {
  next(asking: Asking): Draw
}

/** The worker that requests its next operation, and the state of the run. */
export interface Asking {
  /**
   * The zero-based index of the worker. It never changes, unlike the worker's process id in the history, which is
   * replaced after each call with an unknown outcome.
   */
  readonly worker: number
  readonly workers: number
  readonly nowMs: number
  /** The number of in-flight calls of all workers. */
  readonly open: number
  /** How the last call of this worker ended; undefined before its first one. */
  readonly last?: CallEnd | undefined
  readonly random: Random
}

/** The outcome of a call, in the terms of Jepsen histories. */
export type CallEnd = 'ok' | 'fail' | 'info'

export type Draw =
  | { readonly kind: 'call'; readonly request: Request }
  /** There is nothing to do yet: call `next` again after `forMs`. */
  | { readonly kind: 'wait'; readonly forMs: number }
  /** This worker has no further operations. */
  | { readonly kind: 'done' }

export const done: Draw = { kind: 'done' }
export const wait = (forMs: number): Draw => ({ kind: 'wait', forMs })
export const call = (request: Request): Draw => ({ kind: 'call', request })
