import { setImmediate } from 'node:timers/promises'
import { median } from './median.ts'

const CALLS = 20_000
/** Yields to the event loop after this many calls, so that their deferred work runs. */
const CALLS_AT_ONCE = 250
const WARM_ROUNDS = 2

/**
 * Returns the CPU microseconds per awaited call of each function, including garbage collection. The functions
 * alternate, and the median round is used.
 */
export async function costOfCalls(
  calls: Readonly<Record<string, () => unknown>>,
  rounds = 9,
): Promise<Readonly<Record<string, number>>> {
  const measured = Object.entries(calls).map(([name, call]) => ({ name, call, costsUs: [] as number[] }))
  for (let round = -WARM_ROUNDS; round < rounds; round++) {
    for (const { call, costsUs } of measured) {
      const before = process.cpuUsage()
      for (let i = 1; i <= CALLS; i++) {
        await call()
        if (i % CALLS_AT_ONCE === 0) await setImmediate()
      }
      const { user, system } = process.cpuUsage(before)
      if (round >= 0) costsUs.push((user + system) / CALLS)
    }
  }
  return Object.fromEntries(measured.map(({ name, costsUs }) => [name, median(costsUs)]))
}
