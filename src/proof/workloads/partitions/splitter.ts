import { readLayout } from '../../../cluster/client/partitions/layout.ts'
import { movePartition } from '../../../cluster/client/partitions/move-partitions.ts'
import { splitKeyspace } from '../../../cluster/client/partitions/split-keyspace.ts'
import type { NodeId } from '../../../foundation/ids.ts'
import type { WorkerContext, WorkloadClient } from '../workload.ts'

/** The interval between two splits or moves of partitions, in virtual or real time. */
const CHANGE_EVERY_MS = 2_000
const TIMEOUT_MS = 2_000
/** The maximum number of partitions, which is enough for one minute of splits. */
const PARTITIONS_MAX = 17

/** Moves and splits the partitions of a keyspace under load. This must not affect the guarantees that clients get. */
export class Splitter {
  readonly #keyspace: string
  readonly #nodes = new Set<NodeId>()
  #lastMs: number | undefined
  #isSplitting = false
  #rounds = 0

  constructor(keyspace: string) {
    this.#keyspace = keyspace
  }

  /** Wraps a client, so that each of its calls also starts a partition split or move if one is due. */
  beside(client: WorkloadClient, worker: WorkerContext): WorkloadClient {
    return {
      invoke: (request, options) => {
        this.#splitWhenDue(worker)
        return client.invoke(request, options)
      },
      close: async () => client.close?.(),
    }
  }

  #splitWhenDue(worker: WorkerContext): void {
    if (worker.store.guarantees.partitions !== true || this.#isSplitting) return
    const nowMs = worker.runtime.clock.monotonicMs()
    this.#lastMs ??= nowMs
    if (nowMs - this.#lastMs < CHANGE_EVERY_MS) return
    this.#isSplitting = true
    this.#lastMs = nowMs
    // Errors are ignored: under faults, the split or move may fail or have an unknown outcome, and either is
    // acceptable.
    this.#split(worker)
      .catch(() => {})
      .finally(() => {
        this.#isSplitting = false
      })
  }

  async #split({ store, runtime }: WorkerContext): Promise<void> {
    const call = { timeoutMs: TIMEOUT_MS }
    const partitions = (await readLayout(store, call)).maps.get(this.#keyspace)?.partitions ?? []
    if (partitions.length === 0) return
    const draw = <Item>(items: readonly Item[]): Item => items[runtime.random.integer(0, items.length - 1)]!
    // Remember every node seen so far as a possible move target. Picking a node that has left the cluster is harmless,
    // because the leader then corrects the partition map.
    for (const { members } of partitions) for (const node of members) this.#nodes.add(node)
    const voters = [...this.#nodes]
    const on = [...new Set([draw(voters), draw(voters)])]
    // The move and the split race, as if two operators had requested them.
    await Promise.allSettled([
      movePartition({ store, voters, call }, this.#keyspace, draw(partitions).id, on),
      this.#rounds++ % 2 === 0 &&
        partitions.length < PARTITIONS_MAX &&
        splitKeyspace(store, this.#keyspace, { partition: draw(partitions).id }, call),
    ])
  }
}
