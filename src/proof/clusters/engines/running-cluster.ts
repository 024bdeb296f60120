import type { ClientStore } from '../../../cluster/client/client-store.ts'
import { connectRemote } from '../../../cluster/client/remote/connect-remote.ts'
import { withoutCertificates } from '../../../foundation/clear-text.ts'
import { clientCertificatesIn } from '../../../runtime/node/network/tls.ts'
import type { EngineOptions, TestedEngine } from './tested-engine.ts'
import { refuseFaults, withoutFaults } from './without-faults.ts'

/** Connects to an existing Dure cluster. Every second worker is pinned to one node. */
export async function openRunningCluster(
  options: EngineOptions,
  endpoints: readonly string[],
): Promise<TestedEngine> {
  const { workers, faultKinds, certificates, token } = options
  refuseFaults(faultKinds, 'a cluster')
  const tls =
    certificates === undefined ? withoutCertificates(process.env) : clientCertificatesIn(certificates)
  const stores: ClientStore[] = []
  for (let worker = 0; worker < workers; worker++) {
    const pinned = worker % 2 === 1
    const addresses = pinned ? [endpoints[Math.floor(worker / 2) % endpoints.length]!] : endpoints
    stores.push(await connectRemote({ addresses, pinned, tls, token }))
  }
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
