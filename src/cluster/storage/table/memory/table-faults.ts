/** The faults to inject into a simulated table. The simulator chooses them randomly, from its seed. */
export interface TableFaults {
  /**
   * How long the next flush, snapshot chunk or snapshot installation takes. Usually short, but occasionally very long.
   */
  delayMs(): number
  /** If this returns an error, the process aborts at the end of the flush, as on a failed or full disk. */
  flushError(): Error | undefined
  /** The size of a snapshot chunk. Set it low so that even small tables are transferred in several chunks. */
  readonly chunkBytes?: number
}

export const noTableFaults: TableFaults = { delayMs: () => 1, flushError: () => undefined }
