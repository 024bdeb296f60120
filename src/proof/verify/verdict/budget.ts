/**
 * How much a checker may spend before it returns `unknown`.
 *
 * ```ts
 * checkLinearizable(history, models.casRegister(), { budget: { steps: 1_000_000 } })
 * ```
 *
 * The step and memory limits are deterministic. Checkers have no clock, so pass `isOver` for a time limit.
 */
export interface Budget {
  readonly steps?: number
  readonly memoryBytes?: number
  /** Called every few thousand steps. Returning true ends the check. */
  readonly isOver?: () => boolean
}
