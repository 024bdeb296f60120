import type { ClientStore } from '../../../../../src/cluster/client/client-store.ts'
import { connectRemote, remoteGuarantees } from '../../../../../src/cluster/client/remote/connect-remote.ts'
import { PROTOCOL_VERSION_MAX } from '../../../../../src/cluster/wire/protocol-version.ts'
import { cases } from '../../../../../src/ports/key-value/conformance/cases.ts'
import { runCases } from '../../../../../src/ports/key-value/conformance/run-cases.ts'
import { ProcessCluster } from '../../../../../src/proof/clusters/processes/process-cluster.ts'
import { waitFor } from '../../../../../src/proof/clusters/wait-for.ts'
import { checkObservedHistory } from '../../../../../src/proof/conformance/check-observed-history.ts'
import { type Ground, realClock } from './ground.ts'

export async function remoteGround(): Promise<Ground> {
  const cluster = await ProcessCluster.start({ nodeCount: 3, clusterId: 'conformance' })
  await waitFor('the newest protocol version', 30_000, async () => {
    const statuses = await Promise.all(cluster.nodes.map((node) => cluster.status(node)))
    return statuses.every(({ protocol_version }) => protocol_version === PROTOCOL_VERSION_MAX) || undefined
  })
  return {
    engine: 'remote',
    guarantees: remoteGuarantees,
    description: 'three processes on one machine; fault: the leader is killed and restarted',
    run: (options) =>
      runCases(
        cases,
        {
          open: () => connectRemote({ addresses: cluster.addresses }),
          prefix: 'conformance/',
          clock: realClock,
          abandon: async (store) => (store as ClientStore).abandon(),
          disturb: () => killLeader(cluster),
          checkHistory: checkObservedHistory,
        },
        options,
      ),
    close: () => cluster[Symbol.asyncDispose](),
  }
}

async function killLeader(cluster: ProcessCluster): Promise<void> {
  const leader = await cluster.leader()
  await cluster.kill(leader)
  await cluster.leader(cluster.nodes.filter((node) => node !== leader))
  await realClock.sleep(500)
  await cluster.start(leader)
}
