import type { WireChange } from '../../../cluster/wire/envelope/change-batch.ts'
import type { CursorPosition } from '../../../cluster/wire/envelope/feed-position.ts'
import { text } from '../../../foundation/bytes.ts'
import type { KeyRange } from '../../../ports/key-value/key-value-store.ts'
import type { SeededRandom } from '../../../runtime/seeded-random.ts'

const PLACES_MAX = 8

/**
 * The state that a watching process passes to its successor: a copy of the rows in its range, and feed
 * positions from which a watch can update that copy.
 *
 * Resuming from an older position reapplies old changes, which moves the copy back in time. The newer
 * positions are then discarded, because a watch from one of them would skip changes that the copy now lacks.
 */
export class WatchMirror {
  readonly #random: SeededRandom
  /** Versions by key. */
  readonly #versions = new Map<string, number>()
  /** The watch positions, oldest first. */
  readonly #places: CursorPosition[] = []

  constructor(random: SeededRandom) {
    this.#random = random
  }

  get placeCount(): number {
    return this.#places.length
  }

  /**
   * Returns the feed position from which to resume watching: the newest saved one, or the one `placesBack` before it,
   * in which case the newer ones are discarded. Undefined if none is saved.
   */
  goOnFrom(placesBack = 0): CursorPosition | undefined {
    if (placesBack > 0) this.#places.length -= placesBack
    return this.#places.at(-1)
  }

  /**
   * Saves `place` as a feed position up to which all changes were applied to the copy. If `PLACES_MAX` positions are
   * already saved, a random one is dropped.
   */
  reached(place: CursorPosition): void {
    const newest = this.#places.at(-1)
    if (newest?.index === place.index && newest.ordinal === place.ordinal) return
    if (this.#places.length === PLACES_MAX) this.#places.splice(this.#random.integer(0, PLACES_MAX - 1), 1)
    this.#places.push(place)
  }

  /** Discards all saved feed positions. The watcher can then no longer resume, and must read its rows again. */
  forgetPlaces(): void {
    this.#places.length = 0
  }

  clearRows(): void {
    this.#versions.clear()
  }

  addRow({ key, version }: { readonly key: Uint8Array; readonly version: number }): void {
    this.#versions.set(text(key), version)
  }

  /** Applies a change to the copy unconditionally, even if the copy holds a newer version of the key. */
  apply({ key, value, version }: WireChange): void {
    if (value === undefined) this.#versions.delete(text(key))
    else this.#versions.set(text(key), version)
  }

  /** Describes a missing, extra or outdated row in the copy; undefined if it matches these rows. */
  differsFrom(
    rows: ReadonlyMap<string, { readonly version: number }>,
    { from, to }: KeyRange,
  ): string | undefined {
    const isInRange = (key: string) => text(from) <= key && (to === undefined || key < text(to))
    for (const [key, { version }] of rows) {
      const found = this.#versions.get(key) ?? 'absent'
      if (isInRange(key) && found !== version)
        return `${key} has version ${version}; in the watcher's copy: ${found}`
    }
    for (const key of this.#versions.keys())
      if (!rows.has(key)) return `${key} was deleted, but is still in the watcher's copy`
    return undefined
  }
}
