/**
 * Where an epoch (one primary's term) starts in the log: right after entry `index`, which belongs to epoch `after`.
 * Both are 0 for the first epoch.
 */
export interface EpochStart {
  readonly epoch: number
  readonly index: number
  readonly after: number
}

/**
 * Returns the last index at which a replica's log matches the log of the `newest` epoch's primary. `last` is the
 * replica's last entry, and `beginnings` lists the start of every epoch that accepted writes. Returns 0 if that list
 * shows no epoch common to both logs.
 *
 * Each epoch has a single primary, so two logs match up to the last entry that both have from a common epoch.
 */
export function agreedIndex(
  beginnings: readonly EpochStart[],
  newest: number,
  last: { readonly index: number; readonly epoch: number },
): number {
  const ends = epochHistoryOf(beginnings, { epoch: newest, index: Number.POSITIVE_INFINITY })
  for (const { epoch, index } of epochHistoryOf(beginnings, last)) {
    const end = ends.find((each) => each.epoch === epoch)
    if (end !== undefined) return Math.min(end.index, index)
  }
  return 0
}

/** The epochs of a log that ends with this entry, newest first, each with its last index. */
function epochHistoryOf(
  beginnings: readonly EpochStart[],
  last: { readonly index: number; readonly epoch: number },
): { readonly epoch: number; readonly index: number }[] {
  const line = [last]
  for (;;) {
    const { epoch } = line.at(-1)!
    const beginning = beginnings.find((each) => each.epoch === epoch)
    if (beginning === undefined || beginning.after === 0) return line
    line.push({ epoch: beginning.after, index: beginning.index })
  }
}
