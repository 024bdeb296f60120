// A job that starts while its key has no concurrency limit occupies no slot. If the key then gets a limit, a mark among
// its slots makes the workers count these jobs in the queue's `run` rows, until none is left.

import type { KeyValueStore, Operation } from '../../../ports/key-value/key-value-store.ts'
import { decodeJobOrError, METADATA_BYTES_MAX, partRange, withoutLabel } from '../job-rows.ts'
import { groupKey, hashOf, Section } from './group-rows.ts'

/** The rest of the mark's key, after the hash. */
export const SLOTLESS_MARK = `${Section.slots}\0slotless`

export const putSlotlessMark = (queue: string, hash: string): Operation => ({
  kind: 'put',
  key: groupKey(queue, hash, SLOTLESS_MARK),
  value: new Uint8Array(),
})

export const deleteSlotlessMark = (queue: string, hash: string): Operation => ({
  kind: 'delete',
  key: groupKey(queue, hash, SLOTLESS_MARK),
})

/** Counts the running jobs of a key that occupy no slot. Concurrent calls share their scans. */
export class SlotlessJobs {
  readonly #scan: () => Promise<ReadonlyMap<string, number>>
  #latest: Promise<unknown> = Promise.resolve()
  #next: Promise<ReadonlyMap<string, number>> | undefined

  constructor(store: KeyValueStore, queue: string) {
    this.#scan = () => {
      this.#next = undefined
      return countByHash(store, queue)
    }
  }

  /** A scan that began before the caller saw the mark could miss a job, so each call waits for a later one. */
  async count(hash: string): Promise<number> {
    this.#next ??= this.#latest.then(this.#scan, this.#scan)
    this.#latest = this.#next
    return (await this.#next).get(hash) ?? 0
  }
}

async function countByHash(store: KeyValueStore, queue: string): Promise<ReadonlyMap<string, number>> {
  const counts = new Map<string, number>()
  for await (const row of store.range(partRange(queue, 'run'), { valueBytesMax: METADATA_BYTES_MAX })) {
    const job = decodeJobOrError(withoutLabel(row).row)
    // A malformed row has no handler.
    if (job instanceof Error || job.group === undefined || job.slot !== undefined) continue
    const hash = hashOf(job.group)
    counts.set(hash, (counts.get(hash) ?? 0) + 1)
  }
  return counts
}
