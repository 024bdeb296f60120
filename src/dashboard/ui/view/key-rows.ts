/** A row as `/v1/range` tells of it. */
export interface KeyRow {
  readonly key: string
  readonly key_encoding?: 'base64'
  readonly value: string
  readonly value_encoding?: 'base64'
  readonly version: number
  /** It came or changed while somebody looked. */
  readonly isNews?: boolean
}

/** Marks what is not as it was; nothing is news at the first look. */
export function markChanged(
  rows: readonly KeyRow[],
  known: readonly KeyRow[] | undefined,
): readonly KeyRow[] {
  if (known === undefined) return rows
  const before = new Map(known.map((row) => [row.key, row]))
  return rows.map((row) => {
    const same = before.get(row.key)
    return same?.version === row.version ? same : { ...row, isNews: true }
  })
}
