import { median } from './median.ts'

export type Call = (i: number) => Promise<unknown>

export interface Turns {
  readonly inFlight: number
  readonly pairs: number
  readonly turnMs: number
}

export interface Paired {
  /** The mean latency of the baseline and of the other side. */
  readonly milliseconds: readonly [number, number]
  /** The ratio of these two. */
  readonly ratio: number
  /** The median of the ratios of all pairs, and its 95 % confidence interval. */
  readonly median: number
  readonly interval: readonly [number, number]
}

/** Compares two calls in many short alternating rounds. A machine's speed varies within seconds, but little between rounds. */
export async function pairedTurns(sides: readonly [base: Call, other: Call], turns: Turns): Promise<Paired> {
  const pairs: [number, number][] = []
  for (let pair = 0; pair < turns.pairs; pair++) {
    const tookMs: [number, number] = [0, 0]
    // Each side goes first equally often.
    for (const side of pair % 2 === 0 ? [0, 1] : [1, 0]) tookMs[side] = await meanMs(sides[side]!, turns)
    pairs.push(tookMs)
  }
  const meanOf = (side: 0 | 1) => pairs.reduce((sum, pair) => sum + pair[side], 0) / pairs.length
  const ratios = pairs.map(([base, other]) => other / base).sort((one, other) => one - other)
  // The number of ratios below the true median is binomial.
  const low = Math.max(0, Math.floor(ratios.length / 2 - 0.98 * Math.sqrt(ratios.length)) - 1)
  return {
    milliseconds: [meanOf(0), meanOf(1)],
    ratio: meanOf(1) / meanOf(0),
    median: median(ratios),
    interval: [ratios[low]!, ratios.at(-1 - low)!],
  }
}

/** Runs the calls one after another, for `totalMs` in all. */
export async function warmUp(calls: readonly Call[], totalMs: number, inFlight: number): Promise<void> {
  for (const call of calls) await meanMs(call, { inFlight, turnMs: totalMs / calls.length })
}

async function meanMs(call: Call, { inFlight, turnMs }: Omit<Turns, 'pairs'>): Promise<number> {
  const beganMs = performance.now()
  let [calls, totalMs] = [0, 0]
  const lanes = Array.from({ length: inFlight }, async () => {
    do await call(calls++)
    while (performance.now() - beganMs < turnMs)
    totalMs += performance.now() - beganMs
  })
  await Promise.all(lanes)
  return totalMs / calls
}
