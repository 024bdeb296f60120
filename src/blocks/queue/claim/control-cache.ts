import { text } from '../../../foundation/bytes.ts'
import type { Comparison, KeyValueStore } from '../../../ports/key-value/key-value-store.ts'
import { absent, type Version } from '../../../ports/key-value/version.ts'
import { kindOf } from '../job-rows.ts'
import { controlKey, readControls, type StoredControl, storedControl } from '../keys/control-rows.ts'
import { hashOf } from '../keys/group-rows.ts'

const REMEMBERED_MAX = 100_000

/**
 * What a worker believes about the limits and the pause of single keys. It assumes that a key has neither, and so reads
 * nothing until a commit that compares the key's row is refused.
 */
export class ControlCache {
  readonly #store: KeyValueStore
  readonly #queue: string
  readonly #known = new Map<string, StoredControl>()
  readonly #stale = new Set<string>()

  constructor(store: KeyValueStore, queue: string) {
    this.#store = store
    this.#queue = queue
  }

  /** Whether `refresh` has anything to read. */
  get isStale(): boolean {
    return this.#stale.size > 0
  }

  get(hash: string): StoredControl {
    return this.#known.get(hash) ?? storedControl(controlKey(this.#queue, hash), { version: absent })
  }

  hasOwnRate(key: string): boolean {
    return this.#known.size > 0 && this.#known.get(hashOf(key))?.limits.perSecond !== undefined
  }

  /** Learns from a refused commit which rows have changed. */
  refused(comparisons: readonly Comparison[], found: readonly Version[]): void {
    for (const [at, { key, version }] of comparisons.entries())
      if (found[at] !== version && kindOf(key) === 'control') this.#stale.add(text(key).split('\0').at(-1)!)
  }

  /** Reads the rows that have changed. They belong to one pass of the scheduler, and so fit into one request. */
  async refresh(): Promise<void> {
    const hashes = [...this.#stale]
    const controls = await readControls(this.#store, this.#queue, hashes)
    this.#stale.clear()
    for (const [at, control] of controls.entries()) {
      this.#known.delete(hashes[at]!)
      if (control.row.version !== absent) this.#known.set(hashes[at]!, control)
    }
    while (this.#known.size > REMEMBERED_MAX) this.#known.delete(this.#known.keys().next().value!)
  }
}
