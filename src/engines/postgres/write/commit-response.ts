/** The response of the commit function to one request. */
export interface CommitResponse {
  readonly committed?: boolean
  readonly version?: number
  /** For a packed request: the version of its first commit. */
  readonly firstVersion?: number
  readonly existed?: readonly boolean[]
  readonly numbers?: readonly number[]
  readonly found?: readonly number[]
  /**
   * In the response to a claim, for each of its selections: the number of rows moved, and whether more rows may remain.
   */
  readonly counts?: readonly number[]
  readonly hasMore?: readonly boolean[]
  /**
   * The old keys and new values of the rows that a claim moved, as `movedRowsSql` encodes them.
   */
  readonly moved?: string
  /** The result of the SQL function `start_keys`, if the claim has served job keys. `counts` then includes their rows. */
  readonly served?: {
    readonly outcomes: string
    readonly starts: string
    readonly turns: string
    readonly fields: number
  }
  /** For a bulk cancellation: the number of jobs, and the last key that was read, in hexadecimal, if more may follow. */
  readonly cancelled?: number
  readonly lastKey?: string | null
  /** For the withdrawal of a permit: whether the server no longer had it. */
  readonly isLost?: boolean
  /** For a packed commit: `1` for each row that existed, and `0` for the others. */
  readonly present?: string
  /** Set by the client for a request that it has withdrawn, because a comparison depends on a lost write. */
  readonly isWithdrawn?: true
  readonly error?: 'lease' | 'reused'
  readonly lease?: number
}
