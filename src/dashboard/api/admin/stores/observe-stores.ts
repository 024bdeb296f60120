import { internal } from '../../../../foundation/internal.ts'
import type { StoreRow, StoresOverview } from '../../../ui/view/stores-overview.ts'
import type { AdminStores } from '../admin-stores.ts'
import { countStore } from './count-store.ts'
import { RecentResult } from './recent-result.ts'

/** Returns the function that reads the overview of all stores. It reports what is known, and waits for no slow server. */
export function observeStores(stores: AdminStores): () => Promise<StoresOverview> {
  const statuses = new RecentResult(() => stores.status())
  const counters = stores.all.map(({ dure }) => new RecentResult(() => countStore(dure)))
  return async () => {
    const [status, counted] = await Promise.all([
      statuses.get(),
      Promise.all(counters.map((each) => each.get())),
    ])
    const { servers, lastServers } = stores[internal]
    return {
      error: status?.error,
      servers: status?.value?.servers ?? servers.map((name) => ({ name })),
      stores: counted.map((counts, number): StoreRow => {
        const {
          state = 'unknown',
          server = lastServers[number],
          problem,
        } = status?.value?.stores[number] ?? {}
        // The counts of such a store are from before the move or the outage.
        if (state === 'moving' || state === 'unavailable') return { number, state, server, problem }
        const problems = [problem, counts?.error].filter((text) => text !== undefined)
        return {
          number,
          state: counts?.error === undefined ? state : 'unreadable',
          server,
          problem: problems.join('; ') || undefined,
          counts: counts?.value,
        }
      }),
    }
  }
}
