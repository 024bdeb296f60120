import type { Endpoint } from '../../../../runtime/network.ts'

/** Request ids remembered per sender. A duplicate arrives within a few messages of the original. */
const REMEMBERED = 256

/**
 * Detects duplicate requests. A duplicate must get no response: if leadership is lost between the two, the original is
 * appended and may still commit, while the duplicate's refusal would wrongly report that the write failed.
 *
 * Each sender's ids increase, so its recent ids are kept in a ring buffer indexed by id.
 */
export class DuplicateFilter {
  readonly #ids = new Map<Endpoint, Float64Array>()

  /** Records the id. Returns false for a duplicate. */
  isNew(from: Endpoint, id: number): boolean {
    let ids = this.#ids.get(from)
    if (ids === undefined) this.#ids.set(from, (ids = new Float64Array(REMEMBERED)))
    const slot = id % REMEMBERED
    if (ids[slot] === id) return false
    ids[slot] = id
    return true
  }

  /** Called when a connection closes. Its endpoint number is never reused. */
  forget(from: Endpoint): void {
    this.#ids.delete(from)
  }
}
