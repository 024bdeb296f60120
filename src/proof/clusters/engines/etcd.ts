import type { EngineOptions, TestedEngine } from './tested-engine.ts'
import { refuseFaults, withoutFaults } from './without-faults.ts'

/** Starts a local etcd that accepts faults, or connects to an existing one, which is tested without faults. */
export async function openEtcd(options: EngineOptions): Promise<TestedEngine> {
  const { endpoints, faultKinds, workers } = options
  if (endpoints === undefined) {
    const { openLocalEtcd } = await import('../etcd/open-local-etcd.ts')
    return openLocalEtcd(options)
  }
  refuseFaults(faultKinds, 'an etcd')
  const { etcd } = await import('../../../engines/etcd/etcd.ts')
  const engine = etcd({ endpoints })
  const stores = await Promise.all(Array.from({ length: workers }, () => engine.open()))
  return {
    cluster: withoutFaults(endpoints),
    storeOf: (worker) => stores[worker]!,
    logs: () => [],
    async close() {
      await Promise.all(stores.map((store) => store.close()))
    },
    kill() {},
  }
}
