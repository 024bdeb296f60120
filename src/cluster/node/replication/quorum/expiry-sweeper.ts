import type { StoredRow } from '../../../../ports/key-value/key-value-store.ts'
import { valueAt } from '../../../../protocols/quorum/replica-value.ts'
import type { Runtime, Timer } from '../../../../runtime/runtime.ts'
import type { ClusterClock } from './cluster-clock.ts'
import { replicaRow } from './replica-codec.ts'
import type { ExpiringKey, ReplicaTable } from './replica-table.ts'

const INTERVAL_MS = 1_000
const BATCH_ROWS_MAX = 500
const BATCH_BYTES_MAX = 4 << 20

interface ExpirySweeperDependencies {
  readonly runtime: Runtime
  readonly replicaTable: ReplicaTable
  readonly clock: ClusterClock
}

/**
 * Replaces this node's expired values with tombstones, to reclaim their space. Dropping the rows instead would let a
 * stale replica bring back an older value.
 */
export class ExpirySweeper {
  readonly #dependencies: ExpirySweeperDependencies
  /** Stays set during a sweep, so that only one runs at a time. */
  #timer: Timer | undefined
  #isClosed = false

  constructor(dependencies: ExpirySweeperDependencies) {
    this.#dependencies = dependencies
    this.schedule()
  }

  /** Schedules a sweep if this node holds any value with a TTL. */
  schedule(): void {
    if (this.#timer !== undefined) return
    const { runtime, replicaTable, clock } = this.#dependencies
    const [first] = replicaTable.expiring(Number.POSITIVE_INFINITY)
    if (first === undefined) return
    this.#timer = runtime.timer(INTERVAL_MS, () => clock.whenCompared(() => this.#sweep(clock.wallMs)))
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
  }

  #sweep(nowMs: number, after?: ExpiringKey): void {
    if (this.#isClosed) return
    const { replicaTable, clock } = this.#dependencies
    // Tombstones spread to all replicas, so one node's clock must not be enough to create them.
    const due = clock.isAgreed ? replicaTable.expiring(nowMs, after) : []
    const tombstones: StoredRow[] = []
    let last = after
    let sizeBytes = 0
    for (last of due) {
      const held = replicaTable.get(last.key)!
      tombstones.push(replicaRow(last.key, valueAt(held, nowMs)!))
      sizeBytes += held.value!.length
      if (tombstones.length === BATCH_ROWS_MAX || sizeBytes >= BATCH_BYTES_MAX) break
    }
    if (tombstones.length > 0) return replicaTable.write(tombstones, () => this.#sweep(nowMs, last))
    this.#timer = undefined
    this.schedule()
  }
}
