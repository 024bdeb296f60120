/** Rotates a cluster's addresses for each client, so that clients start at different nodes. */
export const startAt = (addresses: readonly string[], i: number): readonly string[] =>
  addresses.map((_, n) => addresses[(n + i) % addresses.length]!)
