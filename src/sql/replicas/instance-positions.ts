import { formatPosition, isReached, type Position, parsePosition } from './position.ts'

/** `_` marks a current position, and `-` an outdated one. A part without numbers has the database's common position. */
const PART = /^([_-])([0-9a-z]{1,13})(?:\.([0-9a-z]{1,7})\.([0-9a-z]{1,13}))?$/

/**
 * One session's positions on primaries that share a `system`. Another primary may be a clone with its own writes, or
 * may have taken over. So a write on one marks the positions on all others as outdated, until each is queried again.
 */
export class InstancePositions {
  /** An outdated position is kept as a lower bound: a primary may report a position before an asynchronous commit. */
  readonly #highest = new Map<string, Position>()
  readonly #current = new Set<string>()

  /** Undefined if the position is unknown or outdated, so that this primary must serve the read. */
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

  /** Encodes the positions for the cookie. `common` is the database's position, which precedes these parts. */
  parts(common: Position): readonly string[] {
    return [...this.#highest].map(([instance, position]) => {
      const isCommon = position.epoch === common.epoch && position.at === common.at
      return `${this.#current.has(instance) ? '_' : '-'}${instance}${isCommon ? '' : `.${formatPosition(position)}`}`
    })
  }

  /** Parses one string returned by `parts`, and ignores anything else. */
  addPart(part: string, common: Position): void {
    const [, mark, instance, epoch, at] = PART.exec(part) ?? []
    if (instance === undefined) return
    this.#highest.set(instance, epoch === undefined ? common : parsePosition(epoch, at!))
    if (mark === '_') this.#current.add(instance)
  }
}
