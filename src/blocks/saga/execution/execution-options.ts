import type { UndoOn } from '../attempt/undo-on.ts'
import type { Suspension } from './in-flight.ts'

/** Lets a run wait in memory instead of being suspended; see `worker/resident-runs.ts`. */
export interface Residency {
  /** Called when the function can only wait. Returns whether the run stays in memory. */
  stay(waits: Suspension): boolean
  /** Returns what a run that has stayed in memory must await before it continues. */
  resume(): Promise<void> | undefined
}

export interface ExecutionOptions {
  /** If set, no new step begins: the function is replayed only to register the compensations of these steps. */
  readonly replayed?: readonly string[]
  /** With `replayed`: these steps, and those without a record, return at once with a result that throws when used. */
  readonly skipped?: readonly string[] | undefined
  /** Whether the run stops after each step, so that the saga function is replayed from the start for the next step. */
  readonly isStepwise?: boolean
  /**
   * Decides, for an error that a replay throws before it has reached all recorded steps, whether the saga is suspended
   * and retried later (true) or fails (false).
   */
  readonly isRetried?: (error: unknown) => boolean
  /** If set, no handler runs, no lock is taken and nothing is written: steps that have not ended wait forever. */
  readonly isDryRun?: boolean
  readonly residency?: Residency | undefined
  /** The default of the steps' `retryForMs`. */
  readonly retryForMs?: number | undefined
  /** Reports a step that keeps failing inside a lock, where the run cannot be suspended as `stuck`. */
  readonly onFailingInLock?: ((step: string) => void) | undefined
  readonly undoOn?: UndoOn | undefined
  /** Validates and encodes the input of `continueAsNew`. */
  readonly encodeInput: (input: unknown) => Promise<Uint8Array>
}
