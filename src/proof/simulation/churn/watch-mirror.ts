import type { WireChange } from '../../../cluster/wire/envelope/change-batch.ts'
import type { CursorPosition } from '../../../cluster/wire/envelope/feed-position.ts'
import { text } from '../../../foundation/bytes.ts'
import type { KeyRange } from '../../../ports/key-value/key-value-store.ts'
import type { SeededRandom } from '../../../runtime/seeded-random.ts'

const PLACES_MAX = 8

/**
 * A simulated watcher's state that survives process restarts: a local copy of the watched rows, and saved cursors from
 * which the watch can resume.
 *
 * Resuming from an older cursor replays old changes, which overwrite newer rows in the copy. The newer cursors are then
 * discarded, because resuming from one of them would leave those rows outdated.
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
   * Discards the newest `placesBack` saved cursors, and returns the newest remaining one, from which the watch resumes.
   * Returns undefined if there is none.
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
