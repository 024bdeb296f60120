import { ok } from '../client.ts'
import { limit, mix, repeat, retried } from '../generator/combinators.ts'
import type { Workload } from '../workload.ts'
import { checkLinked, type LinkedCall } from './check-linked.ts'
import { PAIRS, pairOf, preferredSideOf, Regions } from './regions.ts'

const CALLS_PER_KEY = 8
/** A call uses one of this many recent keys, mostly the newest ones, so that writes conflict at all distances. */
const RECENT_KEYS = 128
/** One more pair of keyspaces is linked after each this many calls. */
const CALLS_PER_LINK = 80
/** The bound on the difference between the nodes' wall clocks. */
const CLOCK_SKEW_MS = 250

/**
 * Pairs of keyspaces in the store under test represent two clusters. Both sides accept writes of the same keys. Links
 * are created during the load, and replicate over an intermittent connection, from a process that keeps stopping. Half
 * of the links prefer one side.
 */
export const links: Workload = {
  name: 'links',
  description: 'writes on both sides of new and intermittent links; they converge, and the later write wins',
  clockSkewMs: CLOCK_SKEW_MS,
  plan({ prefix, hasSkewedClocks }) {
    let count = 0
    const calls = (f: string) =>
      repeat(({ random }) => {
        const key = Math.floor(count / CALLS_PER_KEY) + RECENT_KEYS - Math.floor(RECENT_KEYS ** random.next())
        return { f, value: [random.integer(0, 1), `${key}`, count++] }
      })
    const linking = repeat(({ random }) => ({
      f: 'link',
      value: random.integer(0, Math.min(Math.floor(count / CALLS_PER_LINK), PAIRS - 1)),
    }))
    return {
      load: mix([
        [10, calls('write')],
        [6, calls('read')],
        [2, calls('delete')],
        [2, linking],
      ]),
      finalReads: retried(
        limit(
          1,
          repeat(() => ({ f: 'drain', value: null })),
        ),
      ),
      atLeast: { write: 10, read: 10 },
      open(context) {
        const regions = new Regions(context, prefix.replaceAll('/', '-'))
        if (context.worker === 0) regions.copyIntermittently()
        return {
          async invoke({ f, value }, { timeoutMs }) {
            if (f === 'drain') return ok(await regions.drained({ timeoutMs }))
            if (f === 'link') return ok(await regions.link(value as number, { timeoutMs }))
            const [side, key, number] = value as LinkedCall
            const keyspace = regions.keyspace(pairOf(key), side)
            if (f === 'read') return ok((await keyspace.get(key, { timeoutMs })).value ?? null)
            await regions.write(side, key, f === 'write' ? number : undefined, { timeoutMs })
            return ok(value)
          },
          close: () => regions.close(),
        }
      },
      check: (history) =>
        checkLinked(history, {
          linkOf: pairOf,
          clockSkewMs: hasSkewedClocks ? Number.POSITIVE_INFINITY : CLOCK_SKEW_MS,
          preferredSideOf,
        }),
    }
  },
}
