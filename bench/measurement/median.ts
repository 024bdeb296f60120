/** The middle value; the mean of the two in the middle when their number is even. */
export function median(values: readonly number[]): number {
  if (values.length === 0) throw new RangeError('cannot take the median of no values')
  const sorted = [...values].sort((left, right) => left - right)
  const middle = sorted.length >> 1
  return sorted.length % 2 === 1 ? sorted[middle]! : (sorted[middle - 1]! + sorted[middle]!) / 2
}

/** The median ratio of figures measured in consecutive pairs, so that a temporary slowdown affects both sides. */
export const medianRatio = (measured: readonly number[], beside: readonly number[]): number =>
  median(measured.map((value, i) => value / beside[i]!))
