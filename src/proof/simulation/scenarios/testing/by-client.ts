import { Client } from '../../../../cluster/client/client.ts'
import { ClientStore } from '../../../../cluster/client/client-store.ts'
import { remoteGuarantees } from '../../../../cluster/client/remote/connect-remote.ts'
import { RemoteTransport } from '../../../../cluster/client/remote/remote-transport.ts'
import type { Runtime } from '../../../../runtime/runtime.ts'
import type { SimulatedProcess } from '../../../../runtime/simulated/simulated-process.ts'
import type { ScenarioCluster } from './scenario-cluster.ts'

/** Runs `work` in a client process of its own, which a test can crash. */
export async function byClient(
  cluster: ScenarioCluster,
  work: (store: ClientStore, runtime: Runtime, client: Client) => Promise<unknown>,
  begun: (process: SimulatedProcess) => void = () => {},
): Promise<void> {
  const process = cluster.world.spawn('client')
  let failure: unknown
  let isDone = false
  process.startNow((runtime) => {
    const client = new Client(runtime, new RemoteTransport(runtime, cluster.addresses))
    work(new ClientStore(runtime, client, remoteGuarantees), runtime, client)
      .catch((error: unknown) => {
        failure = error
      })
      .finally(() => {
        isDone = true
      })
  })
  begun(process)
  const hasEnded = await cluster.world.runAwaiting(() => isDone || !process.isRunning, { withinMs: 120_000 })
  if (!hasEnded) throw new Error('the client did not finish within two virtual minutes')
  if (failure !== undefined) throw failure
}
