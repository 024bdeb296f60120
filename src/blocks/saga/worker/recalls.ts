import type { Version } from '../../../ports/key-value/version.ts'
import type { BlockRuntime } from '../../core/block-context.ts'
import type { ClaimedJob } from '../../queue/claim/claim-writer.ts'
import { hashOf } from '../../queue/keys/group-rows.ts'

/** How long a change is remembered for the claims whose responses are still on their way. */
const REMEMBERED_MS = 60_000

/**
 * The latest pauses and changes of limits. Only a claim applies them, so a run that was claimed earlier is recalled: it
 * must return to the queue before it resumes.
 */
export class Recalls {
  readonly #clock: BlockRuntime['clock']
  /** By the hash of a key, or by an empty string for the whole saga. The oldest is first. */
  readonly #changes = new Map<string, { readonly version: Version; readonly atMs: number }>()

  constructor(clock: BlockRuntime['clock']) {
    this.#clock = clock
  }

  add(hash: string, version: Version): void {
    const atMs = this.#clock.monotonicMs()
    this.#changes.delete(hash)
    for (const [each, change] of this.#changes) {
      if (atMs - change.atMs < REMEMBERED_MS) break
      this.#changes.delete(each)
    }
    this.#changes.set(hash, { version, atMs })
  }

  covers({ group, version }: Pick<ClaimedJob, 'group' | 'version'>): boolean {
    if (this.#changes.size === 0) return false
    const isBefore = (hash: string): boolean => version < (this.#changes.get(hash)?.version ?? 0)
    return isBefore('') || (group !== undefined && isBefore(hashOf(group)))
  }
}
