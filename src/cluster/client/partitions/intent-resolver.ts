import type { GroupId } from '../../../foundation/ids.ts'
import type { CallOptions, StoredRow } from '../../../ports/key-value/key-value-store.ts'
import { decodeIntent, keyOfIntent } from '../../../protocols/partitions/intent.ts'
import { characters } from '../../../protocols/partitions/split-rule.ts'
import type { Runtime } from '../../../runtime/runtime.ts'
import type { GroupStore } from '../group-store.ts'

const RETRY_INTERVAL_MS = 10

/**
 * Handles a write intent (a cross-partition transaction's lock on a key) that a read or commit runs into, by asking a
 * node to resolve that transaction (`node/replication/partitions/transaction-resolver.ts`).
 */
export class IntentResolver {
  readonly #runtime: Runtime
  readonly #storeOf: (group: GroupId) => GroupStore

  constructor(runtime: Runtime, storeOf: (group: GroupId) => GroupStore) {
    this.#runtime = runtime
    this.#storeOf = storeOf
  }

  /**
   * Whether a read must be repeated because of the write intents (locks with pending values) that it found. If an
   * intent's transaction may have committed before the read, the result could be missing that transaction's writes.
   */
  async mustReadAgain(group: GroupId, intents: readonly StoredRow[], options: CallOptions): Promise<boolean> {
    const asked = intents.map(({ key: row, value, version }) => {
      const { kind, id, home, startedMs } = decodeIntent(row, value)
      if (kind === 'read') return false
      const [key, place] = [characters(keyOfIntent(row)!), { id, home, startedMs }]
      return this.#storeOf(group).resolveTransaction({ kind: 'read', group, key, place, version }, options)
    })
    return (await Promise.all(asked)).includes(true)
  }

  /**
   * Waits for a cross-partition transaction to release its lock on a key, or for the timeout. The key is not guaranteed
   * to be free afterwards. To avoid deadlock, the caller must not hold locks on any keys.
   */
  async free(group: GroupId, key: Uint8Array, options: CallOptions): Promise<void> {
    const { clock, random } = this.#runtime
    const deadlineMs = clock.monotonicMs() + (options.timeoutMs ?? 0)
    while (
      !(await this.#storeOf(group).resolveTransaction({ kind: 'free', group, key: characters(key) }, options))
    ) {
      await this.sleep(RETRY_INTERVAL_MS * (1 + random.next()))
      if (clock.monotonicMs() >= deadlineMs) return
    }
  }

  sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => void this.#runtime.timer(delayMs, resolve))
  }
}
