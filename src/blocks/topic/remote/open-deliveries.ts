import type { CommitResult, Comparison, Operation } from '../../../ports/key-value/key-value-store.ts'
import { BackgroundTask } from '../../core/background-task.ts'
import { type BlockContext, pause } from '../../core/block-context.ts'
import { hasCode } from '../../core/classify-error.ts'
import { type GroupRows, partsOf } from '../group/storage/group-rows.ts'
import {
  claimComparisons,
  type DeliveryRecord,
  decodeDelivery,
  type OpenDelivery,
  putDelivery,
} from './delivery-row.ts'

/**
 * How often the delivery rows are rescanned to detect expired deliveries. The watch alone is not enough: it misses a
 * row that expires before the watch starts, while the commit that wrote the row is still in flight.
 */
const RESCAN_MS = 5_000

/**
 * How a delivery to a remote consumer ended. Normally the consumer acks or fails it. `unaccepted` means that it was
 * forwarded to another server, which did not accept it in time. Undefined means that its row disappeared for another
 * reason, such as an expired lease.
 */
export type DeliveryOutcome =
  Exclude<DeliveryRecord, OpenDelivery> | { readonly state: 'unaccepted' } | undefined

/**
 * The response to a long poll that waits on another server. It is written in the same commit as the delivery rows of
 * its events.
 */
export interface PollResponse {
  readonly row: Comparison
  operation(receipts: readonly string[]): Operation
}

interface Tracked {
  readonly end: (outcome: DeliveryOutcome) => void
  /**
   * Whether the commit that writes the delivery's row has returned. Until then, a missing row does not mean that the
   * delivery has expired.
   */
  isStored: boolean
  isForwarded: boolean
}

/**
 * Tracks the events that one group member has delivered to remote consumers. It writes a row for each delivery, and
 * watches those rows, because any process may write the ack or the failure.
 */
export class OpenDeliveries {
  readonly #context: BlockContext
  readonly #rows: GroupRows
  /** The prefix of all delivery ids (receipts) that this member issues. */
  readonly #prefix: string
  readonly #tracked = new Map<string, Tracked>()
  readonly #stopped = new AbortController()
  #count = 0

  constructor(context: BlockContext, rows: GroupRows) {
    this.#context = context
    this.#rows = rows
    this.#prefix = `${context.runtime.random.id().toString(36)}-`
  }

  get size(): number {
    return this.#tracked.size
  }

  /**
   * Writes a row for each delivery in one commit, and returns their ids (receipts). The commit is conditional on this
   * member still owning the events' slots, so a member that has been fenced off delivers nothing. In that case it
   * returns which of the deliveries are stale.
   */
  async open(
    deliveries: readonly { readonly record: OpenDelivery; readonly end: Tracked['end'] }[],
    timeoutMs: number | undefined,
    response?: PollResponse,
  ): Promise<{ readonly receipts: readonly string[] } | { readonly isStale: readonly boolean[] }> {
    const receipts = deliveries.map(() => `${this.#prefix}${(this.#count++).toString(36)}`)
    const tracked = deliveries.map(({ record, end }) => ({
      end,
      isStored: false,
      isForwarded: record.isForwarded === true,
    }))
    const operations = deliveries.map(({ record }, index) => {
      this.#tracked.set(receipts[index]!, tracked[index]!)
      return putDelivery(this.#rows.delivery(receipts[index]!), record, record.leaseMs)
    })
    const owners = deliveries.map(({ record }) => claimComparisons(record)[0]!)
    const comparisons = response === undefined ? owners : [...owners, response.row]
    if (response !== undefined) operations.push(response.operation(receipts))
    let result: CommitResult
    try {
      result = await this.#context.store.commit({ comparisons, operations }, { timeoutMs })
    } catch (error) {
      if (response !== undefined) {
        // The commit may have applied despite the error, in which case the other server's long poll receives the
        // events. So keep tracking the deliveries. If their rows were never written, the periodic rescan ends them.
        void this.#fence(response.row, tracked, error)
        return { receipts }
      }
      // Stop tracking the deliveries. If the commit still applies after its timeout, no consumer knows their receipts,
      // so the rows simply expire.
      for (const receipt of receipts) this.forget(receipt)
      throw error
    }
    if (!result.committed) {
      for (const receipt of receipts) this.forget(receipt)
      const { found } = result
      return { isStale: owners.map(({ version }, index) => found[index] !== version) }
    }
    for (const each of tracked) each.isStored = true
    return { receipts }
  }

  /**
   * Fences off a commit that was forwarding events to another server's poll and failed with an unknown outcome. The
   * commit is conditional on the poll's row, so deleting that row ensures that it cannot apply later.
   */
  async #fence(row: Comparison, tracked: readonly Tracked[], cause: unknown): Promise<void> {
    const { store, runtime } = this.#context
    const { signal } = this.#stopped
    const task = new BackgroundTask(this.#context, {
      where: this.#rows.where,
      action: 'forward events to a poll of another server',
    })
    for (let error = cause; !signal.aborted && !hasCode(error, 'closed');) {
      await pause(runtime, task.failed(error), signal)
      try {
        await store.commit({ comparisons: [row], operations: [{ kind: 'delete', key: row.key }] })
        for (const each of tracked) each.isStored = true
        task.succeeded()
        break
      } catch (next) {
        error = next
      }
    }
    task.close()
  }

  forget(receipt: string): void {
    this.#tracked.delete(receipt)
  }

  close(): void {
    this.#stopped.abort()
  }

  /** Watches the delivery rows until `close`. */
  async follow(): Promise<void> {
    const { signal } = this.#stopped
    const task = new BackgroundTask(this.#context, {
      where: this.#rows.where,
      action: 'watch the deliveries to remote consumers',
    })
    while (!signal.aborted) {
      try {
        await this.#scanAndWatch(() => task.succeeded())
      } catch (error) {
        if (signal.aborted || hasCode(error, 'closed')) break
        await pause(this.#context.runtime, task.failed(error), signal)
      }
    }
    task.close()
  }

  async #scanAndWatch(onScanned: () => void): Promise<void> {
    const { store, runtime } = this.#context
    const { signal } = this.#stopped
    const range = this.#rows.deliveries(this.#prefix)
    const from = await store.cursor({ signal })
    const missing = new Set(
      [...this.#tracked].filter(([, each]) => each.isStored).map(([receipt]) => receipt),
    )
    if (this.#tracked.size > 0)
      for await (const { key, value } of store.range(range, { signal }))
        missing.delete(this.#apply(key, value))
    for (const receipt of missing) this.#end(receipt, undefined)
    onScanned()
    const ended = new AbortController()
    const end = (): void => ended.abort()
    const timer = runtime.timer(signal.aborted ? 0 : RESCAN_MS, end)
    signal.addEventListener('abort', end)
    try {
      for await (const change of store.watch(range, { from, signal: ended.signal }))
        this.#apply(change.key, change.kind === 'delete' ? undefined : change.value)
    } catch (error) {
      if (!ended.signal.aborted) throw error
    } finally {
      timer.cancel()
      signal.removeEventListener('abort', end)
    }
  }

  /** Updates a tracked delivery from the current value of its row, and returns the delivery's receipt. */
  #apply(key: Uint8Array, value: Uint8Array | undefined): string {
    const receipt = partsOf(key)[1]!
    const record = value && decodeDelivery(key, value)
    const tracked = this.#tracked.get(receipt)
    if (record?.state !== 'open') this.#end(receipt, record)
    else if (tracked !== undefined && !record.isForwarded) tracked.isForwarded = false
    return receipt
  }

  #end(receipt: string, outcome: DeliveryOutcome): void {
    const tracked = this.#tracked.get(receipt)
    this.forget(receipt)
    tracked?.end(outcome ?? (tracked.isForwarded ? { state: 'unaccepted' } : undefined))
  }
}
