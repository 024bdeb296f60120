/**
 * The verdict of every checker:
 *
 * - `valid`: nothing that was recorded contradicts the claim.
 * - `invalid`: a correct system cannot have produced this history; the anomalies say why.
 * - `unknown`: the checker ran out of budget before it could decide. This is never reported as `valid`.
 */
export type Verdict = 'valid' | 'invalid' | 'unknown'

/** The fields that every checker's result has. */
export interface CheckResult {
  readonly verdict: Verdict
  /** A one-sentence summary, such as `The register's history is not linearizable: 2 operations cannot be ordered.` */
  readonly summary: string
  /** The anomalies, most informative first. Empty unless `invalid`. */
  readonly anomalies: readonly Anomaly[]
  readonly spent: Spent
}

/** One thing that a correct system would not have done. */
export interface Anomaly {
  /** The anomaly's standard name, in kebab case: `lost-update`, `G-single`, `stale-read`. */
  readonly name: string
  /** Explains why this is an anomaly, naming operations by their index. */
  readonly explanation: string
  /** A text diagram of the anomaly, if one is useful. */
  readonly drawing?: string
  /** The `index` of each event involved. For an operation with both a call and a return, the call is listed. */
  readonly events: readonly number[]
}

export interface Spent {
  /** The units of work that the checker performed, each of bounded duration. Each checker defines its own unit. */
  readonly steps: number
  /** The checker's estimate of the peak memory of its own data structures. */
  readonly memoryBytes: number
}
