import type { Invariant } from '../invariants/invariant.ts'

/** The client load of a seed, and the check of its results. */
export interface SeedLoad {
  /** The load's invariants, which receive every event. */
  readonly invariants: readonly Invariant[]
  /** Calls that were made. */
  readonly calls: number
  /** Calls that were answered. */
  readonly answered: number
  /** The clients that must get responses again after the faults are repaired. */
  readonly clients: readonly LoadClient[]
  start(addresses: readonly string[]): void
  /** Stops the load and starts the final reads. */
  end(): void
  /** How long the final reads may take on a healthy cluster, unless `finalProgress` increases in that time. */
  readonly endWithinMs: number
  /** A counter that increases, a finite number of times, while the work that the final reads wait for makes progress. */
  readonly finalProgress: number
  /** Whether all client calls and final reads have finished. Meaningful only after `end` was called. */
  readonly isOver: boolean
  /** Checks the clients' history, once `isOver`. */
  judge(): LoadVerdict
}

export interface LoadClient {
  readonly name: string
  /** The number of calls that got a response. */
  readonly completed: number
}

export type LoadVerdict =
  | { readonly verdict: 'valid' }
  | { readonly verdict: 'unknown'; readonly summary: string }
  | { readonly verdict: 'invalid'; readonly broken: string; readonly summary: string }
