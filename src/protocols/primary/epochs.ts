/** Where an epoch began: right after the entry `index`, which is of epoch `after`. 0 and 0 for the first one. */
export interface EpochStart {
  readonly epoch: number
  readonly index: number
  readonly after: number
}

/**
 * Up to which entry a log agrees with that of the newest epoch. `last` is an entry of it, and `beginnings` are those of all epochs whose
 * primaries took writes. 0 when they do not reach far enough back to tell.
 *
 * An epoch has one primary, so two logs agree as far as both have entries of the same epoch, and before that.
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

/** The epochs of a log that ends with this entry, the newest first, and the last entry of each. */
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
