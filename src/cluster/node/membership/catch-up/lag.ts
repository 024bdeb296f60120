/** A replica starts to count as behind when it may lack entries that were committed this long ago. */
export const BEHIND_MS = 5_000
/** It has caught up when it holds all that was committed this long ago. The gap between the two limits prevents flapping. */
const CAUGHT_UP_MS = 2_000

/** Everything that the group had committed at `atMs` is at or below `index`. */
interface Target {
  readonly atMs: number
  readonly index: number
}

/**
 * How far one replica of a Raft group is behind. The limits are durations, because no number of entries fits both a
 * busy group and one with few large values. The replica and its leader apply the same rule.
 */
export class Lag {
  /** The replica holds everything that was committed before this time. */
  #currentAsOfMs: number
  /** The targets that the replica has not reached, oldest first. */
  #targets: readonly Target[] = []
  #isBehind = false

  constructor(currentAsOfMs: number) {
    this.#currentAsOfMs = currentAsOfMs
  }

  /** The result of the last `judge`. */
  get isBehind(): boolean {
    return this.#isBehind
  }

  /** How old the oldest write that the replica lacks may be. */
  ageMs(nowMs: number): number {
    return nowMs - this.#currentAsOfMs
  }

  /** The number of entries that a replica at `position` is known to lack. */
  entriesAfter(position: number): number {
    return Math.max(0, (this.#targets.at(-1)?.index ?? 0) - position)
  }

  addTarget(target: Target): void {
    // Reaching a target that is older than the limit proves nothing, so the list stays short however long the lag lasts.
    const recent = this.#targets.filter(({ atMs }) => target.atMs - atMs <= BEHIND_MS)
    this.#targets = [...recent, target].sort((a, b) => a.atMs - b.atMs)
  }

  advanceTo(position: number): void {
    const reached = this.#targets.findLast(({ index }) => index <= position)
    if (reached !== undefined) this.confirm(reached.atMs)
  }

  /** Records that the replica holds everything that was committed before `atMs`. */
  confirm(atMs: number): void {
    this.#currentAsOfMs = Math.max(this.#currentAsOfMs, atMs)
    if (this.#targets.length > 0) this.#targets = this.#targets.filter((target) => target.atMs > atMs)
  }

  judge(nowMs: number): void {
    this.#isBehind = this.ageMs(nowMs) > (this.#isBehind ? CAUGHT_UP_MS : BEHIND_MS)
  }
}
