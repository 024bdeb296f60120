import type { Operation } from '../../ports/key-value/key-value-store.ts'

/** The latest unsent write of a key. */
export interface Write {
  readonly key: string
  readonly operation: Extract<Operation, { readonly kind: 'put' }>
  /** The other concurrent values of the key, for a keyspace with siblings. */
  readonly siblings?: readonly Uint8Array[] | undefined
  /**
   * The number of imported records that this write accounts for: its own, and earlier ones with the same key that it
   * replaced in the queue.
   */
  readonly records: number
}

export interface WriteQueueOptions {
  readonly batchRecordsMax: number
  readonly batchBytesMax: number
  /** A batch has keys of only one partition. By default, all keys are in the same one. */
  readonly partitionOf?: ((key: Uint8Array) => number) | undefined
}

/**
 * Each time this much has been queued, the batches of all partitions are sent even if they are not full. That bounds the
 * memory, and the delay of a partition that gets few records.
 */
const FLUSH_BYTES = 4 << 20

/**
 * Groups writes into batches. A write replaces any unsent write of the same key, and a key is in at most one batch at
 * a time. So the last write of a key is applied last, even if batches overtake each other.
 */
export class WriteQueue {
  readonly #options: WriteQueueOptions
  /** The writes that can be sent, by partition. No entry is empty. */
  readonly #ready = new Map<number, Writes>()
  /** The partitions whose next batch should not wait for more writes. */
  readonly #due = new Set<number>()
  #bytesSinceFlush = 0
  /** Writes that cannot be sent yet, because an earlier write of the same key is in flight. */
  readonly #waiting = new Writes()
  readonly #inFlight = new Set<string>()

  constructor(options: WriteQueueOptions) {
    this.#options = options
  }

  add({ key, operation, siblings }: Omit<Write, 'records'>): void {
    const write = { key, operation, siblings, records: 1 }
    if (this.#inFlight.has(key)) this.#waiting.add(write)
    else this.#makeReady(write)
  }

  /** Whether a batch should be sent before more writes are added. */
  get isDue(): boolean {
    return this.#due.size > 0
  }

  /** Whether `take` would return any write. */
  get hasReady(): boolean {
    return this.#ready.size > 0
  }

  /** The size of the writes that wait for in-flight batches. */
  get waitingBytes(): number {
    return this.#waiting.sizeBytes
  }

  /** Takes the next batch, even if it is not full. It is empty if all remaining writes wait for in-flight batches. */
  take(): readonly Write[] {
    const [partition] = this.isDue ? this.#due : this.#ready.keys()
    if (partition === undefined) return []
    const ready = this.#ready.get(partition)!
    const batch: Write[] = []
    let sizeBytes = 0
    for (const write of ready) {
      sizeBytes += sizeOf(write)
      const isFull = batch.length === this.#options.batchRecordsMax || sizeBytes > this.#options.batchBytesMax
      if (batch.length > 0 && isFull) break
      ready.take(write.key)
      this.#inFlight.add(write.key)
      batch.push(write)
    }
    if (!this.#fillsBatch(ready)) this.#due.delete(partition)
    if (ready.count === 0) this.#ready.delete(partition)
    return batch
  }

  /** Marks a batch as finished, which releases the writes that waited for its keys. */
  done(batch: readonly Write[]): void {
    for (const { key } of batch) {
      this.#inFlight.delete(key)
      const next = this.#waiting.take(key)
      if (next !== undefined) this.#makeReady(next)
    }
  }

  #makeReady(write: Write): void {
    const partition = this.#options.partitionOf?.(write.operation.key) ?? 0
    const ready = this.#ready.getOrInsertComputed(partition, () => new Writes())
    ready.add(write)
    if (this.#fillsBatch(ready)) this.#due.add(partition)
    this.#bytesSinceFlush += sizeOf(write)
    if (this.#bytesSinceFlush < FLUSH_BYTES) return
    this.#bytesSinceFlush = 0
    for (const each of this.#ready.keys()) this.#due.add(each)
  }

  #fillsBatch({ count, sizeBytes }: Writes): boolean {
    return count >= this.#options.batchRecordsMax || sizeBytes >= this.#options.batchBytesMax
  }
}

/** Writes by key, in insertion order, with their total size. */
class Writes implements Iterable<Write> {
  readonly #byKey = new Map<string, Write>()
  sizeBytes = 0

  get count(): number {
    return this.#byKey.size
  }

  /** Replaces an earlier write of the key, and accounts for its records. */
  add(write: Write): void {
    const replaced = this.take(write.key)
    this.#byKey.set(write.key, replaced ? { ...write, records: write.records + replaced.records } : write)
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
