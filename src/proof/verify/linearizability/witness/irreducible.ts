/**
 * Shrinks a contradictory set of claims to a minimal one, from which no claim can be removed without losing the
 * contradiction (Junker 2004, with an exponential search for each needed claim).
 *
 * `contradict` must be monotonic: adding claims never removes a contradiction. If it returns undefined (undecided),
 * that counts as false, and the result might not be minimal.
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
  // Invariant: `claims` plus all of `rest` is contradictory. Each iteration finds the shortest prefix of `rest` that
  // completes the contradiction.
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
