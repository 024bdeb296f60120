import type { WireChange } from '../../../cluster/wire/envelope/change-batch.ts'
import type { CursorPosition } from '../../../cluster/wire/envelope/feed-position.ts'
import { text } from '../../../foundation/bytes.ts'
import type { KeyRange } from '../../../ports/key-value/key-value-store.ts'
import type { SeededRandom } from '../../../runtime/seeded-random.ts'

const PLACES_MAX = 8

/**
 * What a watching process leaves behind for the next one: a copy of the rows in its range, and places in the change feed
 * from which a watch can bring that copy up to date.
 *
 * Going on from an older place applies old changes again, which takes the copy back in time. The newer places are forgotten
 * then: a watch from one of them would skip changes that the copy now lacks.
 */
export class WatchMirror {
  readonly #random: SeededRandom
  /** Versions by key. */
  readonly #versions = new Map<string, number>()
  /** In their order, the newest last. */
  readonly #places: CursorPosition[] = []

  constructor(random: SeededRandom) {
    this.#random = random
  }

  get placeCount(): number {
    return this.#places.length
  }

  /** The newest place, or an older one, so many places back; undefined when there is none. Newer ones are forgotten. */
  goOnFrom(placesBack = 0): CursorPosition | undefined {
    if (placesBack > 0) this.#places.length -= placesBack
    return this.#places.at(-1)
  }

  /** Everything up to `place` was applied. Of many places a few are kept, new and old ones. */
  reached(place: CursorPosition): void {
    const newest = this.#places.at(-1)
    if (newest?.index === place.index && newest.ordinal === place.ordinal) return
    if (this.#places.length === PLACES_MAX) this.#places.splice(this.#random.integer(0, PLACES_MAX - 1), 1)
    this.#places.push(place)
  }

  /** No place is left to go on from: the rows have to be read again. */
  forgetPlaces(): void {
    this.#places.length = 0
  }

  clearRows(): void {
    this.#versions.clear()
  }

  addRow({ key, version }: { readonly key: Uint8Array; readonly version: number }): void {
    this.#versions.set(text(key), version)
  }

  /** The last change of a key wins, whatever the copy held before. */
  apply({ key, value, version }: WireChange): void {
    if (value === undefined) this.#versions.delete(text(key))
    else this.#versions.set(text(key), version)
  }

  /** What the copy lacks, has too much or has in another version than these rows; undefined when it is the same. */
  differsFrom(
    rows: ReadonlyMap<string, { readonly version: number }>,
    { from, to }: KeyRange,
  ): string | undefined {
    const isInRange = (key: string) => text(from) <= key && (to === undefined || key < text(to))
    for (const [key, { version }] of rows) {
      const found = this.#versions.get(key) ?? 'absent'
      if (isInRange(key) && found !== version)
        return `${key} is of version ${version}, and ${found} in the copy`
    }
    for (const key of this.#versions.keys())
      if (!rows.has(key)) return `${key} is gone, and still in the copy`
    return undefined
  }
}
