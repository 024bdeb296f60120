import type { Operation } from '../../ports/key-value/key-value-store.ts'

/** The newest write of a key that was not sent yet. */
export interface Write {
  readonly key: string
  readonly operation: Extract<Operation, { readonly kind: 'put' }>
  /** How many records it stands for: itself, and earlier ones with the same key that it replaced. */
  readonly records: number
}

export interface WriteQueueLimits {
  readonly batchRecordsMax: number
  readonly batchBytesMax: number
}

/**
 * Puts writes together into batches. A write replaces an earlier one of its key that was not taken yet, and a key is in one batch
 * at a time: so the last write of a key is the last to arrive, though batches may overtake each other.
 */
export class WriteQueue {
  readonly #limits: WriteQueueLimits
  readonly #ready = new Writes()
  /** Their keys are in a batch that is under way. */
  readonly #waiting = new Writes()
  readonly #inFlight = new Set<string>()

  constructor(limits: WriteQueueLimits) {
    this.#limits = limits
  }

  add(key: string, operation: Write['operation']): void {
    const writes = this.#inFlight.has(key) ? this.#waiting : this.#ready
    writes.set({ key, operation, records: 1 + (writes.take(key)?.records ?? 0) })
  }

  /** Whether there is enough for a full batch. */
  get isFull(): boolean {
    return (
      this.#ready.count >= this.#limits.batchRecordsMax || this.#ready.sizeBytes >= this.#limits.batchBytesMax
    )
  }

  /** Whether `take` gives anything. */
  get hasReady(): boolean {
    return this.#ready.count > 0
  }

  /** What waits for batches under way takes memory, too. */
  get waitingBytes(): number {
    return this.#waiting.sizeBytes
  }

  /** The next batch, also when it is not full; empty when all that is left waits for batches under way. */
  take(): readonly Write[] {
    const batch: Write[] = []
    let sizeBytes = 0
    for (const write of this.#ready) {
      sizeBytes += sizeOf(write)
      const isFull = batch.length === this.#limits.batchRecordsMax || sizeBytes > this.#limits.batchBytesMax
      if (batch.length > 0 && isFull) break
      this.#ready.take(write.key)
      this.#inFlight.add(write.key)
      batch.push(write)
    }
    return batch
  }

  /** The batch is no longer under way. */
  done(batch: readonly Write[]): void {
    for (const { key } of batch) {
      this.#inFlight.delete(key)
      const next = this.#waiting.take(key)
      if (next !== undefined) this.#ready.set(next)
    }
  }
}

/** Writes by key, in the order in which they came, and their size. */
class Writes implements Iterable<Write> {
  readonly #byKey = new Map<string, Write>()
  sizeBytes = 0

  get count(): number {
    return this.#byKey.size
  }

  set(write: Write): void {
    this.#byKey.set(write.key, write)
    this.sizeBytes += sizeOf(write)
  }

  take(key: string): Write | undefined {
    const write = this.#byKey.get(key)
    if (write === undefined) return undefined
    this.#byKey.delete(key)
    this.sizeBytes -= sizeOf(write)
    return write
  }

  [Symbol.iterator](): Iterator<Write> {
    return this.#byKey.values()
  }
}

const sizeOf = ({ operation }: Write) => operation.key.length + operation.value.length
