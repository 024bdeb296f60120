/** The options of every check in this folder. */
export interface CheckOptions {
  /** How many anomalies of each kind are explained in full (default 32). All of them are counted. */
  readonly anomaliesMax?: number
}
