/** A write, or a published event, that the cluster has acknowledged. */
export interface Write {
  /** Grows with each write of one writer. */
  readonly id: number
  readonly key: string
  readonly sizeBytes: number
  readonly acknowledgedAtMs: number
}

/** The true state of a replica, link or consumer group: the acknowledged writes that it lacks. */
export class Backlog {
  readonly #writes: readonly Write[]
  readonly #has: (write: Write) => boolean
  /** All writes before this index have arrived. */
  #arrived = 0

  /** `writes` keeps growing. `has` must look at the data itself, and not at anything that is reported about it. */
  constructor(writes: readonly Write[], has: (write: Write) => boolean) {
    this.#writes = writes
    this.#has = has
  }

  /** When the oldest missing write was acknowledged; `Infinity` if none is missing. */
  get sinceMs(): number {
    while (this.#arrived < this.#writes.length && this.#has(this.#writes[this.#arrived]!)) this.#arrived++
    return this.#writes[this.#arrived]?.acknowledgedAtMs ?? Number.POSITIVE_INFINITY
  }

  get missing(): readonly Write[] {
    return this.#writes.slice(this.#arrived).filter((write) => !this.#has(write))
  }
}

export const bytesOf = (writes: readonly Write[]): number =>
  writes.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0)

/** The size of the latest write of each key. */
export const latestBytesOf = (writes: readonly Write[]): number =>
  bytesOf([...new Map(writes.map((write) => [write.key, write])).values()])
