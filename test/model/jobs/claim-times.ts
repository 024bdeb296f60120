import { hasCode } from '../../../src/blocks/core/classify-error.ts'
import { partRange, positionOf } from '../../../src/blocks/queue/job-rows.ts'
import type { KeyValueStore } from '../../../src/ports/key-value/key-value-store.ts'

/** Records exactly when each job is claimed. Observations can be minutes apart, and so miss a claim. */
export class ClaimTimes {
  readonly #changes = new Map<string, { readonly atMs: number; readonly isClaimed: boolean }[]>()

  /** Follows the `run` rows until the store is closed. */
  async record(store: KeyValueStore, queue: string): Promise<void> {
    try {
      for await (const { kind, key } of store.watch(partRange(queue, 'run'))) {
        const { id } = positionOf(key)!
        const changes = this.#changes.get(id) ?? this.#changes.set(id, []).get(id)!
        changes.push({ atMs: Date.now(), isClaimed: kind === 'put' })
      }
    } catch (error) {
      if (!hasCode(error, 'closed')) throw error
    }
  }

  wasClaimed(id: string, atMs: number): boolean {
    return this.#changes.get(id)?.findLast((change) => change.atMs <= atMs)?.isClaimed === true
  }
}
