import { DureError } from '../../../foundation/errors.ts'
import { done, type Generator, wait } from '../generator/generator.ts'

/** The number of unfinished items of each kind. A kind is a plural noun, such as `sagas`. */
export type WorkLeft = Readonly<Record<string, number>>

/** Thrown by a final read that must be retried, because background work has not finished. */
export class UnfinishedWork extends DureError {
  readonly left: WorkLeft

  constructor(left: WorkLeft) {
    const counts = Object.entries(left).map(([kind, count]) => `${kind}: ${count}`)
    super('unavailable', `unfinished ${counts.join(', ')}`)
    this.left = left
  }
}

/**
 * Tracks the work that the final reads wait for, and ends them when it makes no progress for `idleMsMax`.
 *
 * Only a count that is lower than all earlier counts of its kind is progress. Counts are whole numbers and stop at 0, so
 * the final reads always end, even if the work is livelocked and its count keeps changing.
 */
export class Backlog {
  readonly #idleMsMax: number
  readonly #lowest = new Map<string, number>()
  #progress = 0
  #idleSinceMs: number | undefined
  #latest: UnfinishedWork | undefined

  constructor(idleMsMax: number) {
    this.#idleMsMax = idleMsMax
  }

  /** A counter that increases whenever the work makes progress. */
  get progress(): number {
    return this.#progress
  }

  /** A sentence about the work that a final read last reported as unfinished; undefined if none did. */
  get summary(): string | undefined {
    return this.#latest && `The last count showed ${this.#latest.message}.`
  }

  record(work: UnfinishedWork, nowMs: number): void {
    this.#latest = work
    for (const [kind, reported] of Object.entries(work.left)) {
      const count = Math.max(0, Math.ceil(reported))
      if (!(count < (this.#lowest.get(kind) ?? Number.POSITIVE_INFINITY))) continue
      this.#lowest.set(kind, count)
      this.#idleSinceMs = nowMs
      this.#progress++
    }
  }

  /** Ends `reads` when `idleMsMax` have passed since the latest progress or, if there was none, since they began. */
  whileProgressing(reads: Generator): Generator {
    return {
      next: (asking) => {
        this.#idleSinceMs ??= asking.nowMs
        const leftMs = this.#idleSinceMs + this.#idleMsMax - asking.nowMs
        if (leftMs <= 0) return done
        const draw = reads.next(asking)
        return draw.kind === 'wait' ? wait(Math.min(draw.forMs, leftMs)) : draw
      },
    }
  }
}
