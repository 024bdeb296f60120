/**
 * Finds a minimal contradictory subset of claims: removing any one of them removes the contradiction. Adding
 * claims must never remove a contradiction (Junker 2004, with a doubling search for each needed claim).
 *
 * `contradict` returns undefined if it cannot decide. That counts as false, and the result may then not be
 * minimal.
 */
export function irreducible<Claim>(
  needed: readonly Claim[],
  others: readonly Claim[],
  contradict: (claims: readonly Claim[]) => boolean | undefined,
): { readonly claims: readonly Claim[]; readonly isIrreducible: boolean } {
  const claims = [...needed]
  let rest = others
  let isIrreducible = true
  const contradictWith = (count: number): boolean => {
    const answer = contradict([...claims, ...rest.slice(0, count)])
    if (answer === undefined) isIrreducible = false
    return answer === true
  }
  // Invariant: all claims in `rest` together give a contradiction, and the first `low` of them do not.
  while (!contradictWith(0)) {
    if (rest.length === 0) break
    let low = 0
    let high = 1
    while (high < rest.length && !contradictWith(high)) {
      low = high
      high *= 2
    }
    high = Math.min(high, rest.length)
    while (high - low > 1) {
      const middle = (low + high) >> 1
      if (contradictWith(middle)) high = middle
      else low = middle
    }
    claims.push(rest[high - 1]!)
    rest = rest.slice(0, high - 1)
  }
  return { claims, isIrreducible }
}
