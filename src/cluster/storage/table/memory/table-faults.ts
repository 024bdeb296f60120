/** The faults of a simulated table. The implementation draws them from the seed. */
export interface TableFaults {
  /** How long the next flush, chunk or install takes: usually a short time, sometimes a stall. */
  delayMs(): number
  /** If this returns an error, the process aborts at the end of the flush, as on a failed or full disk. */
  flushError(): Error | undefined
  /** A smaller chunk size lets small tables exercise multi-chunk transfers. */
  readonly chunkBytes?: number
}

export const noTableFaults: TableFaults = { delayMs: () => 1, flushError: () => undefined }
