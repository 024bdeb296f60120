/** Describes the rows that a query needs from a range of one keyspace whose values are JSON. */
export interface RowSearch {
  /** A condition, as in `keyspace.query`. By default all rows match. */
  readonly where?: string | undefined
  /** The fields to sort by, as in `keyspace.query`. The default is key order. */
  readonly sort?: string | undefined
  /** The number of matching rows that the caller needs, from the start of that order. */
  readonly count: number
  /** With `sort`, a page token. The rows up to its position do not count. */
  readonly after?: string | undefined
  /** With `sort`, returns the token of a position beyond which the caller needs no more rows, once it knows one. */
  readonly cutoff?: (() => string | undefined) | undefined
}
