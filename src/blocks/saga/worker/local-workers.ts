import type { BlockContext } from '../../core/block-context.ts'
import type { RunRecord } from '../storage/saga-rows.ts'
import type { SagaDefinition } from './saga-definition.ts'

type LocalWorker = Pick<SagaDefinition, 'name' | 'perKey' | 'version'>

/** For each client: the saga workers that claim runs. */
const workersByStore = new WeakMap<object, Set<LocalWorker>>()

/** Records that this process claims the runs of one version of a saga, until `closing` aborts. */
export function addLocalWorker(
  { store }: BlockContext,
  { name, version, perKey }: LocalWorker,
  closing: AbortSignal,
): void {
  const workers = workersByStore.get(store) ?? new Set<LocalWorker>()
  const worker = { name, version, perKey }
  workersByStore.set(store, workers.add(worker))
  closing.addEventListener('abort', () => workers.delete(worker), { once: true })
}

/** Whether an unclaimed run may need a slot of another process: no worker here has its version, or its key has a shared limit. */
export function mayWaitElsewhere({ store }: BlockContext, saga: string, run: RunRecord): boolean {
  const worker = [...(workersByStore.get(store) ?? [])].find(
    ({ name, version }) => name === saga && version === run.version,
  )
  return worker === undefined || (run.group !== undefined && worker.perKey?.concurrency !== undefined)
}
