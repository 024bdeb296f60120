import type { Scan } from './checkpoint.ts'

/** The scans that remain to be done: the one that runs, and at most one more, which covers all later requests. */
export class ScanQueue {
  #current: Scan | undefined
  #next: Scan | undefined

  get current(): Scan | undefined {
    return this.#current
  }

  get all(): Scan[] {
    return [this.#current, this.#next].filter((scan) => scan !== undefined)
  }

  add(scan: Scan): void {
    if (this.#current === undefined) this.#current = scan
    else this.#next = this.#next === undefined ? scan : union(this.#next, scan)
  }

  /** Records that the current scan has reached a key, or its end. */
  advance(from: string | undefined): void {
    if (from !== undefined) this.#current = { ...this.#current!, from }
    else [this.#current, this.#next] = [this.#next, undefined]
  }

  /** Records that the watch delivers all changes after `lastVersion`, so that no scan needs to handle them. */
  limitTo(lastVersion: number): void {
    if (this.#current && this.#current.lastVersion === undefined)
      this.#current = { ...this.#current, lastVersion }
    if (this.#next && this.#next.lastVersion === undefined) this.#next = { ...this.#next, lastVersion }
  }
}

const union = (one: Scan, other: Scan): Scan => ({
  from: (one.from < other.from ? one : other).from,
  to: higherBound(one.to, other.to),
  afterVersion: Math.min(one.afterVersion, other.afterVersion),
  lastVersion: higherBound(one.lastVersion, other.lastVersion),
  sinceMs: Math.min(one.sinceMs, other.sinceMs),
})

/** Undefined means that there is no bound. */
function higherBound<Bound extends string | number>(one?: Bound, other?: Bound): Bound | undefined {
  if (one === undefined || other === undefined) return undefined
  return one > other ? one : other
}
