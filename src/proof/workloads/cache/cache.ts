import { Cache } from '../../../blocks/cache/cache.ts'
import { CacheState } from '../../../blocks/cache/cache-state.ts'
import { sleep } from '../../../blocks/core/block-context.ts'
import { utf8 } from '../../../foundation/bytes.ts'
import { counted } from '../../../foundation/text/counted.ts'
import { AnomalyList, conclude } from '../../verify/checks/anomaly-list.ts'
import { spentOn } from '../../verify/checks/client-operations.ts'
import type { RecordedHistory } from '../../verify/history/recorded-history.ts'
import type { CheckResult } from '../../verify/verdict/verdict.ts'
import { ok } from '../client.ts'
import { mix, repeat } from '../generator/combinators.ts'
import type { Workload } from '../workload.ts'

const COMPUTE_MS = 50

/** Caches the version of a source row. `delete` and `clear` first rewrite that row, and return its new version. */
export const cache: Workload = {
  name: 'cache',
  description: 'computes and invalidates a cached value; no lookup returns a value from before a delete',
  plan: ({ prefix }) => ({
    load: mix(['get', 'get', 'get', 'get', 'delete', 'clear'].map((f) => repeat(() => ({ f, value: null })))),
    atLeast: { get: 10, delete: 3 },
    open(context) {
      const { store, runtime } = context
      const source = utf8(`${prefix}source`)
      const state = new CacheState(context, `${prefix.replaceAll('/', '-')}versions`)
      const versions = new Cache<number>(state, { ttlMs: 60_000, computeTimeoutMs: 1_000 })
      return {
        async invoke({ f }, { timeoutMs }) {
          if (f === 'get') {
            const compute = () =>
              store
                .get(source, { timeoutMs })
                .then(({ version }) => sleep(runtime, COMPUTE_MS).then(() => version))
            return ok(await versions.getOrCompute('source', compute))
          }
          const { version } = await store.put(source, utf8(f), { timeoutMs })
          await (f === 'clear' ? versions.clear({ timeoutMs }) : versions.delete('source', { timeoutMs }))
          return ok(version)
        },
      }
    },
    check: checkCache,
  }),
}

function checkCache({ events }: RecordedHistory): CheckResult {
  const anomalies = new AnomalyList(['stale-read'], {})
  let latest = { version: 0, index: 0 }
  const latestAtCall = new Map<unknown, typeof latest>()
  for (const { type, f, process, value, index } of events) {
    if (type === 'invoke') latestAtCall.set(process, latest)
    if (type !== 'ok' || typeof value !== 'number') continue
    const floor = latestAtCall.get(process)!
    if (f !== 'get' && value > latest.version) latest = { version: value, index }
    if (f !== 'get' || value >= floor.version) continue
    const explanation = `A lookup returned version ${value} after the invalidation for version ${floor.version}.`
    anomalies.add('stale-read', () => ({ explanation, events: [floor.index, index] }))
  }
  return conclude(anomalies, {
    subject: 'The cache',
    unknown: undefined,
    valid: `${counted(events.length, 'event')}, and no lookup returned an invalidated value.`,
    spent: spentOn(events.length, latestAtCall.size),
  })
}
