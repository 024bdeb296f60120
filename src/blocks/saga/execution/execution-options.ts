import type { UndoOn } from '../attempt/undo-on.ts'
import type { Suspension } from './in-flight.ts'

/** Lets a run wait in memory instead of being suspended; see `worker/resident-runs.ts`. */
export interface Residency {
  /** Called when the function can only wait. Returns whether the run stays in memory. */
  stay(waits: Suspension): boolean
  /** Returns what a run that has stayed in memory must await before it continues. */
  resume(): Promise<void> | undefined
}

/** What one execution of a saga function is for. */
export type Mode =
  /** Runs steps, and stores their outcomes. */
  | { readonly kind: 'live' }
  /** Does the same, but stops after each step, so that the function is replayed for the next one. */
  | { readonly kind: 'stepwise' }
  /** Runs no handler, takes no lock and writes nothing. Steps that have not ended wait forever. */
  | { readonly kind: 'dry-run' }
  | CompensationMode

/** Begins no step. The function is replayed only to register the compensations of the `needed` steps. */
export interface CompensationMode {
  readonly kind: 'compensation'
  readonly needed: readonly string[]
  /** Whether the compensations are only checked, so that no lock is taken. */
  readonly isDryRun?: boolean | undefined
}

export interface ExecutionOptions {
  readonly mode: Mode
  /**
   * Decides, for an error that a replay throws before it has reached all recorded steps, whether the saga is suspended
   * and retried later (true) or fails (false).
   */
  readonly isRetried?: (error: unknown) => boolean
  readonly residency?: Residency | undefined
  /** The default of the steps' `retryForMs`. */
  readonly retryForMs?: number | undefined
  /** Reports a step that keeps failing inside a lock or another step, where the run cannot be suspended as `stuck`. */
  readonly onFailingInPlace?: ((step: string) => void) | undefined
  readonly undoOn: UndoOn
  /** Validates and encodes the input of `continueAsNew`. */
  readonly encodeInput: (input: unknown) => Promise<Uint8Array>
}
