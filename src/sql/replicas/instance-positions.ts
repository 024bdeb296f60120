import { formatPosition, isReached, type Position, parsePosition } from './position.ts'

/** `_` marks a position that counts, and `-` an outdated one. Without numbers it is the position of the database. */
const PART = /^([_-])([0-9a-z]{1,13})(?:\.([0-9a-z]{1,7})\.([0-9a-z]{1,13}))?$/

/**
 * The positions of one session on the primaries that have the same `system`. Another primary may be a clone with writes of its own, or it may have taken over.
 * So a write on one outdates the positions on all others, until each of them is asked again.
 */
export class InstancePositions {
  /** An outdated position stays as a lower bound: a primary may name a place before a commit that did not wait for the disk. */
  readonly #highest = new Map<string, Position>()
  readonly #current = new Set<string>()

  /** Undefined if only this primary can tell what the session needs. */
  of(instance: string): Position | undefined {
    return this.#current.has(instance) ? this.#highest.get(instance) : undefined
  }

  /** Returns whether anything has changed. */
  record(instance: string, position: Position): boolean {
    const known = this.#highest.get(instance)
    const isNew = known === undefined || !isReached(position, known)
    if (isNew) this.#highest.set(instance, position)
    const wasCounting = this.#current.has(instance)
    this.#current.add(instance)
    return isNew || !wasCounting
  }

  /** Returns whether anything has changed. */
  markOutdated(isOutdated: (instance: string, position: Position) => boolean): boolean {
    const before = this.#current.size
    for (const instance of this.#current)
      if (isOutdated(instance, this.#highest.get(instance)!)) this.#current.delete(instance)
    return this.#current.size < before
  }

  /** `common` is the position of the database, which stands before these parts in a cookie. */
  parts(common: Position): readonly string[] {
    return [...this.#highest].map(([instance, position]) => {
      const isCommon = position.epoch === common.epoch && position.at === common.at
      return `${this.#current.has(instance) ? '_' : '-'}${instance}${isCommon ? '' : `.${formatPosition(position)}`}`
    })
  }

  /** Takes one of `parts`, and ignores any other text. */
  addPart(part: string, common: Position): void {
    const [, mark, instance, epoch, at] = PART.exec(part) ?? []
    if (instance === undefined) return
    this.#highest.set(instance, epoch === undefined ? common : parsePosition(epoch, at!))
    if (mark === '_') this.#current.add(instance)
  }
}
