import type { CommitResult, Comparison, Operation } from '../../../ports/key-value/key-value-store.ts'
import { BackgroundTask } from '../../core/background-task.ts'
import { type BlockContext, pause } from '../../core/block-context.ts'
import { hasCode } from '../../core/classify-error.ts'
import { type GroupRows, partsOf } from '../group/group-rows.ts'
import {
  claimComparisons,
  type DeliveryRecord,
  decodeDelivery,
  type OpenDelivery,
  putDelivery,
} from './delivery-row.ts'

/** The rows are read again this often, in case one expired before the watch began and before its commit returned. */
const RESCAN_MS = 5_000

/** The outcome of a delivery: undefined if its row is gone, or `unaccepted` if it was still being forwarded. */
export type DeliveryOutcome =
  | Exclude<DeliveryRecord, OpenDelivery>
  | { readonly state: 'unaccepted' }
  | undefined

/** The response to a poll of another server, which is written together with its deliveries. */
export interface PollResponse {
  readonly row: Comparison
  operation(receipts: readonly string[]): Operation
}

interface Tracked {
  readonly end: (outcome: DeliveryOutcome) => void
  /** Until its commit has returned, a missing row does not mean that the delivery has expired. */
  isStored: boolean
  isForwarded: boolean
}

/** Creates the delivery rows of one member, and watches them for the outcomes that any process may write. */
export class OpenDeliveries {
  readonly #context: BlockContext
  readonly #rows: GroupRows
  /** The common start of this member's receipts. */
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
   * Writes a row for each delivery in one commit, and returns their receipts. The commit compares the owner rows, so a
   * member that has been fenced off delivers nothing. In that case it returns which of the deliveries are stale.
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
        // The response may reach its poll, so the deliveries stay tracked. A rescan ends them if they have no rows.
        void this.#fence(response.row, tracked, error)
        return { receipts }
      }
      // If the rows are written after a timeout, no consumer knows their receipts, and they expire.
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

  /** Deletes the row of a poll after a response to it has failed, so that the response cannot commit later. */
  async #fence(row: Comparison, tracked: readonly Tracked[], cause: unknown): Promise<void> {
    const { store, runtime } = this.#context
    const { signal } = this.#stopped
    const task = new BackgroundTask(this.#context, {
      where: this.#rows.where,
      action: 'forward events to a poll of another server',
    })
    for (let error = cause; !signal.aborted && !hasCode(error, 'closed'); ) {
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

  /** Returns the receipt of the row. */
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
