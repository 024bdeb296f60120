import type { Report, Settings } from './benchmark.ts'
import { measureRates, type RateBenchmark } from './rates.ts'

const WATCHERS = 1_000
const WARM_UP_MS = 2_000
/** The maximum number of puts that some watcher has not yet seen. */
const UNDER_WAY = 16

/** One load at the maximum rate, and one at a rate low enough for latency to be meaningful. */
const loads: RateBenchmark['loads'] = [
  { name: 'maximum rate', putEveryMs: 0 },
  { name: 'a put every 100 ms', putEveryMs: 100 },
].map(({ name, putEveryMs }) => ({
  name,
  run: (generator, measureMs, seed) =>
    generator.fanOut({
      watchers: WATCHERS,
      underWay: UNDER_WAY,
      putEveryMs,
      warmUpMs: WARM_UP_MS,
      measureMs,
      seed,
    }),
}))

/** Runs 1,000 watchers of one prefix and one writer in a single client, so every put is delivered 1,000 times. */
export const watch = (settings: Settings): Promise<Report> =>
  measureRates(
    {
      name: 'watch',
      counted: 'changes',
      things: { name: 'watcher', count: WATCHERS },
      prepare: (generator) => generator.watch(WATCHERS),
      loads,
    },
    settings,
  )
