export type CellType = 'string' | 'number' | 'boolean' | 'json'

/** The flags of `dure import` that apply only to CSV and TSV. */
export interface TableOptions {
  /** The type of each column that is not a string. */
  readonly types?: ReadonlyMap<string, CellType> | undefined
  readonly decimal?: 'point' | 'comma' | undefined
  readonly separator?: string | undefined
  readonly headerLine?: number | undefined
  /** The file has no header, or with `headerLine`, these names replace it. */
  readonly columns?: readonly string[] | undefined
  readonly allowShortRows?: boolean | undefined
  readonly literalQuotes?: boolean | undefined
}

export interface TableSource extends TableOptions {
  /** Names the input in messages. */
  readonly name: string
  /** The fields of `--key`, which identify the header. */
  readonly keyFields: readonly string[] | undefined
  readonly warn: (message: string) => void
}
