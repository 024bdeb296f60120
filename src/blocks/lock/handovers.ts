import { text } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import type { CallOptions, Comparison, KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import type { Lease } from '../../ports/key-value/lease.ts'
import type { BlockContext } from '../core/block-context.ts'
import { hasCode } from '../core/classify-error.ts'
import {
  decodeWaiter,
  encodeWaiter,
  inQueueOrder,
  queueRange,
  type Successor,
  type Waiter,
  waiterKey,
} from './waiter.ts'

/**
 * Maximum length of the list of next waiters that a handover stores in the new holder's row. The list lets that holder
 * hand the lock on without reading the queue.
 */
const SUCCESSORS_MAX = 16
const REFUSED_LEASES_MAX = 1_000

/** What the holder of a contended lock knows about its queue. */
export interface KnownQueue {
  readonly name: string
  /**
   * The next waiters in queue order, as last seen. Some may have left since, and others may have joined behind them.
   */
  readonly successors: readonly Successor[]
}

/** A store that can attach a row to the lease of another process. Only Dure's own store can. */
interface SharesLeases {
  readonly manualLeases?: { named(id: string): Lease }
}

/**
 * Releases a lock and grants it to the next waiter in one commit. That commit writes the row that the waiter would
 * have written itself: the same key and lease, the state `holds`, and a new version as the fencing token.
 */
export class Handovers {
  readonly #context: BlockContext
  readonly #store: KeyValueStore & SharesLeases
  /**
   * Ids of waiters' leases that the store refused in a handover, because they have ended or belong to another user. No
   * further handover to them is tried.
   */
  readonly #refusedLeases = new Set<string>()

  constructor(context: BlockContext) {
    this.#context = context
    this.#store = context.store
  }

  get isSupported(): boolean {
    return this.#store.manualLeases !== undefined
  }

  /**
   * Hands the lock to the first waiter, and returns the known waiters behind that new holder. Returns undefined if
   * nothing was written, in which case the caller must delete the holder's row. Rejects only if the outcome of the
   * commit is unknown.
   */
  async handOver(
    holder: Comparison,
    queue: KnownQueue,
    options: CallOptions,
  ): Promise<Successor[] | undefined> {
    const { name, successors } = queue
    return (
      (await this.#grant(holder, name, successors, options)) ??
      this.#grant(holder, name, await this.#readSuccessors(holder, name, options), options)
    )
  }

  async #grant(
    holder: Comparison,
    name: string,
    [first, ...successors]: readonly Successor[],
    options: CallOptions,
  ): Promise<Successor[] | undefined> {
    if (first === undefined) return undefined
    const [id, version, leaseId, owner, by] = first
    if (this.#refusedLeases.has(leaseId)) return undefined
    const key = waiterKey('+lock', name, id)
    const since = this.#context.runtime.clock.wallMs()
    const value = encodeWaiter({ state: 'holds', permits: 1, owner, by, since, lease: leaseId, successors })
    try {
      const lease = this.#store.manualLeases!.named(leaseId)
      // Put the new holder's row before deleting the old one, so that the waiter learns that it has the lock before it
      // learns that the previous holder has left.
      const operations = [
        { kind: 'put', key, value, lease },
        { kind: 'delete', key: holder.key },
      ] as const
      const comparisons = [holder, { key, version }]
      const { committed } = await this.#store.commit({ comparisons, operations }, options)
      return committed ? successors : undefined
    } catch (error) {
      if (!(error instanceof DureError) || error.outcome === 'unknown') throw error
      // The handover failed without writing, so the caller falls back to deleting the holder's row. The error can be
      // dropped: if the store itself is failing, that delete reports it.
      if (this.#refusedLeases.size >= REFUSED_LEASES_MAX) this.#refusedLeases.clear()
      if (hasCode(error, 'lease-lost') || hasCode(error, 'forbidden')) this.#refusedLeases.add(leaseId)
      return undefined
    }
  }

  /** Reads the waiters behind the holder, up to the first one that does not accept a direct handover of the lock. */
  async #readSuccessors(holder: Comparison, name: string, options: CallOptions): Promise<Successor[]> {
    const waiters: Waiter[] = []
    try {
      for await (const row of this.#store.range(queueRange('+lock', name), options))
        waiters.push(decodeWaiter(row))
    } catch {
      // If the queue cannot be read, skip the handover. The caller then just deletes the holder's row, and that delete
      // reports the error if the store is still failing.
      return []
    }
    const [first, ...behind] = inQueueOrder(waiters)
    if (first?.version !== holder.version) return []
    const successors: Successor[] = []
    for (const { key, version, state, lease, owner, by } of behind.slice(0, SUCCESSORS_MAX)) {
      if (state !== 'waits' || lease === undefined) break
      successors.push([text(key).split('\0').at(-1)!, version, lease, owner, by])
    }
    return successors
  }
}
