export type CellType = 'string' | 'number' | 'boolean' | 'json'

/** The flags of `dure import` that apply only to CSV and TSV. */
export interface TableOptions {
  /** The type of each column that is not a string. */
  readonly types?: ReadonlyMap<string, CellType> | undefined
  readonly decimal?: 'point' | 'comma' | undefined
  readonly separator?: string | undefined
  readonly headerLine?: number | undefined
  /** Column names for a file that has no header row. If `headerLine` is also set, they replace the header's names. */
  readonly columns?: readonly string[] | undefined
  readonly allowShortRows?: boolean | undefined
  readonly literalQuotes?: boolean | undefined
  /** Accepts a quoted cell whose lines each look like a row. */
  readonly multilineCells?: boolean | undefined
  /** What to do with rows that look like totals. By default, they are refused. */
  readonly totals?: 'skip' | 'keep' | undefined
}

export interface TableSource extends TableOptions {
  /** Names the input in messages. */
  readonly name: string
  /** The field names in the `--key` template. The header is the first row that contains all of them. */
  readonly keyFields: readonly string[] | undefined
  readonly warn: (message: string) => void
}
