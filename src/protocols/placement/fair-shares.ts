/** One recipient in `fairShares`: its weight, and the minimum and maximum share that it may get. */
export interface Claimant {
  readonly weight: number
  readonly least: number
  readonly most: number
}

const HALVINGS = 60

/**
 * Divides `total` in proportion to the weights, within each claimant's minimum and maximum.
 *
 * ```ts
 * fairShares(2, [4, 1, 1].map((weight) => ({ weight, least: 0, most: 1 }))) // [1, 0.5, 0.5]
 * ```
 *
 * It uses only basic arithmetic, so that every machine computes the same shares.
 */
export function fairShares(total: number, claimants: readonly Claimant[]): number[] {
  const sharesAt = (level: number): number[] =>
    claimants.map(({ weight, least, most }) => Math.min(most, Math.max(least, weight * level)))
  const sumAt = (level: number): number => sharesAt(level).reduce((sum, share) => sum + share, 0)
  let low = 0
  let high = Math.max(...claimants.map(({ weight, most }) => most / weight))
  for (let i = 0; i < HALVINGS; i++) {
    const middle = (low + high) / 2
    if (sumAt(middle) < total) low = middle
    else high = middle
  }
  return sharesAt(high)
}
