import { BackgroundTask } from '../../blocks/core/background-task.ts'
import { type BlockContext, pause } from '../../blocks/core/block-context.ts'
import { limits } from '../../ports/key-value/limits.ts'
import { outsideTrace } from '../../tracing/own-io.ts'
import { decisionKey } from './decision-rows.ts'

/** How long decision rows are collected before they are deleted in one commit. */
const BATCH_DELAY_MS = 500
/**
 * The same for a process with branches that give no receipt, as on MySQL and MariaDB. Recovery cannot confirm those of a
 * row that a crash leaves behind, and warns of each.
 */
const UNCONFIRMABLE_DELAY_MS = 10
const REMOVE_TIMEOUT_MS = 5_000

/** Deletes the decision rows of transactions that have committed in every database. Recovery handles any left over. */
export class DecisionCleaner {
  readonly #context: BlockContext
  readonly #task: BackgroundTask
  readonly #closing = new AbortController()
  #timeoutMs = REMOVE_TIMEOUT_MS
  #delayMs = BATCH_DELAY_MS
  #ids: string[] = []
  #removing: Promise<void> | undefined

  constructor(context: BlockContext) {
    this.#context = context
    this.#task = new BackgroundTask(context, { where: 'databases', action: 'remove finished decisions' })
  }

  remove(id: string, { hasReceipts }: { readonly hasReceipts: boolean }): void {
    if (!hasReceipts) this.#delayMs = UNCONFIRMABLE_DELAY_MS
    this.#ids.push(id)
    this.#removing ??= outsideTrace(() => this.#removeAll()).finally(() => (this.#removing = undefined))
  }

  /** Deletes the remaining rows without waiting for the batch delay. */
  async end(timeoutMs: number): Promise<void> {
    this.#timeoutMs = timeoutMs
    this.#closing.abort()
    await this.#removing
  }

  async #removeAll(): Promise<void> {
    const { runtime, store } = this.#context
    while (this.#ids.length > 0) {
      const hasRoom = this.#ids.length < limits.commitOperationsMax
      if (hasRoom) await pause(runtime, this.#delayMs, this.#closing.signal)
      const ids = this.#ids.splice(0, limits.commitOperationsMax)
      const operations = ids.map((id) => ({ kind: 'delete', key: decisionKey(id) }) as const)
      // A failed deletion is not retried, because two-phase commit recovery cleans up the remaining decision rows.
      await store.commit({ operations }, { timeoutMs: this.#timeoutMs }).then(
        () => this.#task.succeeded(),
        (error: unknown) => this.#task.failed(error),
      )
    }
  }
}
