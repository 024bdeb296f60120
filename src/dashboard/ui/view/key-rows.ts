/** A row in a response of `/v1/range`. */
export interface KeyRow {
  readonly key: string
  readonly key_encoding?: 'base64'
  readonly value: string
  readonly value_encoding?: 'base64'
  readonly version: number
  /** All values of the key, if concurrent writes left more than one. */
  readonly siblings?: readonly Pick<KeyRow, 'value' | 'value_encoding'>[]
  /** The row appeared or changed while the table was open. */
  readonly isNews?: boolean
}

/** Marks the rows that differ from `known`. Nothing is marked on the first load. */
export function markChanged(
  rows: readonly KeyRow[],
  known: readonly KeyRow[] | undefined,
): readonly KeyRow[] {
  if (known === undefined) return rows
  const before = new Map(known.map((row) => [row.key, row]))
  return rows.map((row) => {
    const same = before.get(row.key)
    return same?.version === row.version && same.siblings?.length === row.siblings?.length
      ? same
      : { ...row, isNews: true }
  })
}
