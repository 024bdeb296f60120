const RISE = 1.05
const STEADY_WINDOWS = 3

/** Measures a rate until it has not risen by 5 % in three windows. */
export async function untilSteady(measure: () => Promise<number>): Promise<void> {
  let level = await measure()
  for (let steady = 0; steady < STEADY_WINDOWS;) {
    const rate = await measure()
    if (rate > level * RISE) [level, steady] = [rate, 0]
    else steady++
  }
}
