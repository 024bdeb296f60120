import { formatPosition, isReached, type Position, parsePosition } from './position.ts'

/**
 * Matches one primary's entry in the read-your-writes cookie: `<mark><instance ID>[.<epoch>.<log position>]`. The mark
 * is `_` if the position is current, and `-` if it is outdated. If the position is omitted, the cookie's position for
 * the whole database applies.
 */
const PART = /^([_-])([0-9a-z]{1,13})(?:\.([0-9a-z]{1,7})\.([0-9a-z]{1,13}))?$/

/**
 * Tracks one read-your-writes session's log position on each of several primaries that have the same system identifier.
 * Two such primaries may be independent clones, or one may have replaced the other in a failover. To be safe in both
 * cases, a write on one primary marks the positions on the others as outdated, until each is queried again.
 */
export class InstancePositions {
  /**
   * The session's highest known log position on each primary. It is kept even when marked outdated, because querying
   * the primary again could return a lower position, one that omits a commit that is not flushed yet.
   */
  readonly #highest = new Map<string, Position>()
  readonly #current = new Set<string>()

  /**
   * Returns the session's log position on this primary. Undefined if it is unknown or outdated, in which case the
   * primary itself must serve the read.
   */
  of(instance: string): Position | undefined {
    return this.#current.has(instance) ? this.#highest.get(instance) : undefined
  }

  /** Records the session's current log position on a primary. Returns whether anything has changed. */
  record(instance: string, position: Position): boolean {
    const known = this.#highest.get(instance)
    const isNew = known === undefined || !isReached(position, known)
    if (isNew) this.#highest.set(instance, position)
    const wasCounting = this.#current.has(instance)
    this.#current.add(instance)
    return isNew || !wasCounting
  }

  /** Marks the log positions that `isOutdated` selects as outdated. Returns whether anything has changed. */
  markOutdated(isOutdated: (instance: string, position: Position) => boolean): boolean {
    const before = this.#current.size
    for (const instance of this.#current)
      if (isOutdated(instance, this.#highest.get(instance)!)) this.#current.delete(instance)
    return this.#current.size < before
  }

  /**
   * Encodes each primary's log position for the session cookie. `common` is the position that the cookie records for
   * the database as a whole; a position equal to it is omitted.
   */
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
