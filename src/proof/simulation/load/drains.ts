import { readLayout } from '../../../cluster/client/partitions/layout.ts'
import { setBalancing, setDrained } from '../../../cluster/client/partitions/move-partitions.ts'
import { nodeId } from '../../../foundation/ids.ts'
import type { KeyValueStore } from '../../../ports/key-value/key-value-store.ts'
import type { Runtime } from '../../../runtime/runtime.ts'
import type { Scenario } from '../scenario.ts'

const EVERY_MS = 12_000

/**
 * Periodically drains or undrains a node, and turns the partition balancer on or off, during the fault phase. This is
 * kept out of the workloads, because they can also run against a live cluster, whose nodes they must not drain.
 */
export function drainPeriodically(
  store: KeyValueStore,
  runtime: Runtime,
  { nodeCount, faultPhaseMs }: Scenario,
): void {
  const { random } = runtime
  const cluster = { store, voters: Array.from({ length: nodeCount }, (_, i) => nodeId(i + 1)) }
  const change = async (): Promise<void> => {
    const [drained] = (await readLayout(store)).drained
    await setDrained(cluster, drained ?? nodeId(random.integer(1, nodeCount)), drained === undefined)
    await setBalancing(cluster, random.next() < 0.5)
  }
  // Failures are expected during faults, and are ignored.
  for (let atMs = EVERY_MS; atMs < faultPhaseMs; atMs += EVERY_MS)
    runtime.timer(atMs, () => void change().catch(() => {}))
}
