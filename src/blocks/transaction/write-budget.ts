import { limits, refuseCommitSize } from '../../ports/key-value/limits.ts'

/** Bounds the memory of adds that repeat a few keys, and so would fit into a commit. */
const CREATIONS_MAX = 10_000

/** A stored event has at least this much besides its data: its time, id and key. */
const EVENT_METADATA_BYTES_MIN = 8

/** The options by which several adds or starts can become one write. */
interface Deduplication {
  readonly id?: unknown
  readonly idempotencyKey?: unknown
  readonly uniqueKey?: unknown
  readonly debounce?: { readonly key?: unknown }
}

/**
 * Refuses the call after which an attempt cannot fit into one commit, before the function buffers any more. It counts
 * a lower bound, because the exact size is known only after the commit's reads.
 */
export class WriteBudget {
  #writes = 0
  #creations = 0
  #eventBytes = 0
  /** Each of these takes one comparison, whether or not its job, run or event exists already. */
  #deduplicated: Set<string> | undefined

  /** Counts a key that the attempt writes for the first time. */
  addWrite(): void {
    this.#writes++
    this.check()
  }

  /** Counts a job or a saga run of the block with this name. */
  addCreation(name: string, options: unknown): void {
    const { id, idempotencyKey, uniqueKey, debounce } = (options ?? {}) as Deduplication
    const key = id ?? idempotencyKey ?? uniqueKey ?? debounce?.key
    this.#creations++
    if (key === undefined) this.#writes++
    else (this.#deduplicated ??= new Set()).add(`${name} ${String(key)}`)
  }

  /** Counts an event. Those without an idempotency key share an operation, so only their size is limited. */
  addEvent(topic: string, options: unknown): void {
    const { idempotencyKey } = (options ?? {}) as Deduplication
    if (idempotencyKey === undefined) this.#eventBytes += EVENT_METADATA_BYTES_MIN
    else (this.#deduplicated ??= new Set()).add(`${topic}\0${String(idempotencyKey)}`)
  }

  addEventData(sizeBytes: number): void {
    this.#eventBytes += sizeBytes
  }

  /** The commit calls this too, so that a function that catches the error cannot commit a part of its writes. */
  check(): void {
    const advice = 'write them in several transactions'
    const max = limits.commitOperationsMax
    if (this.#writes > max || (this.#deduplicated?.size ?? 0) > max)
      refuseCommitSize(
        `the transaction writes more than ${max} keys, jobs, runs or events with idempotency keys`,
        advice,
      )
    if (this.#eventBytes > limits.commitBytesMax)
      refuseCommitSize(`the events of the transaction have more than ${limits.commitBytesMax} bytes`, advice)
    if (this.#creations > CREATIONS_MAX)
      refuseCommitSize(`the transaction repeats its jobs or runs more than ${CREATIONS_MAX} times`, advice)
  }
}
