/** The middle value; the mean of the two in the middle when their number is even. */
export function median(values: readonly number[]): number {
  if (values.length === 0) throw new RangeError('the median of no values was asked for')
  const sorted = [...values].sort((left, right) => left - right)
  const middle = sorted.length >> 1
  return sorted.length % 2 === 1 ? sorted[middle]! : (sorted[middle - 1]! + sorted[middle]!) / 2
}

/** Of figures that were taken in pairs, one right after the other: what slows the machine for a while slows both of a pair. */
export const medianRatio = (measured: readonly number[], beside: readonly number[]): number =>
  median(measured.map((value, i) => value / beside[i]!))
