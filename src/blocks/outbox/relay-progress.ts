import { text, utf8 } from '../../foundation/bytes.ts'
import type { KeyValueStore, Operation, ReadOptions } from '../../ports/key-value/key-value-store.ts'
import { decodePosition } from '../topic/group/storage/checkpoint.ts'

const positionKey = (topic: string): Uint8Array => utf8(`+outbox\0${topic}`)
const partitionsKey = (topic: string): Uint8Array => utf8(`+outbox\0${topic}\0partitions`)

interface StoredPartitions {
  readonly offsets: readonly number[]
  readonly forwarded: number
}

/**
 * How far a topic's outbox has been forwarded. One row holds the offset before which all events were forwarded. While
 * some partitions of the external topic are ahead of others, a second row holds an offset for each.
 */
export class RelayProgress {
  readonly #topic: string
  /** For each partition of the external topic, the outbox offset before which its events were forwarded. */
  #offsets: number[]
  #forwarded: number
  #mayHavePartitionsRow: boolean

  private constructor(topic: string, position: number, partitions: StoredPartitions | undefined) {
    this.#topic = topic
    // The position may be ahead of the offsets, for example after a trim.
    this.#offsets = partitions?.offsets.map((offset) => Math.max(offset, position)) ?? [position]
    this.#forwarded = Math.max(partitions?.forwarded ?? 0, position)
    this.#mayHavePartitionsRow = partitions !== undefined
  }

  /** `start` is the offset of the first event that the outbox retains. */
  static async read(
    store: KeyValueStore,
    topic: string,
    start: number,
    options?: ReadOptions,
  ): Promise<RelayProgress> {
    const key = positionKey(topic)
    const [{ value }, partitions] = await Promise.all([
      store.get(key, options),
      store.get(partitionsKey(topic), options),
    ])
    const [position = 0] = value === undefined ? [] : decodePosition({ key, value })
    const stored = partitions.value && (JSON.parse(text(partitions.value)) as StoredPartitions)
    return new RelayProgress(topic, Math.max(start, position), stored)
  }

  get offsets(): readonly number[] {
    return this.#offsets
  }

  /** The offset before which all events were forwarded. */
  get position(): number {
    return Math.min(...this.#offsets)
  }

  /** Whether no partition is ahead of another. */
  get isLevel(): boolean {
    return this.#offsets.every((offset) => offset === this.#offsets[0])
  }

  /** How many events have ever been forwarded, including those after `position`. */
  get forwarded(): number {
    return this.isLevel ? this.position : this.#forwarded
  }

  /** Adopts another number of partitions. Call it only while the progress is level. */
  repartition(count: number): void {
    this.#forwarded = this.position
    this.#offsets = new Array<number>(count).fill(this.position)
  }

  /** Records that a partition has no event left before `offset`, now that `count` more have been forwarded. */
  advance(partition: number, offset: number, count = 0): void {
    this.#offsets[partition] = Math.max(this.#offsets[partition]!, offset)
    this.#forwarded += count
  }

  /** Stores the progress with `commit`, and returns its result: whether it has committed. */
  async save(commit: (operations: readonly Operation[]) => Promise<boolean>): Promise<boolean> {
    const { offsets, forwarded, position, isLevel } = this
    const key = partitionsKey(this.#topic)
    const operations: Operation[] = [
      { kind: 'put', key: positionKey(this.#topic), value: utf8(`${position}`) },
    ]
    if (!isLevel) {
      operations.push({ kind: 'put', key, value: utf8(JSON.stringify({ offsets, forwarded })) })
      this.#mayHavePartitionsRow = true
    } else if (this.#mayHavePartitionsRow) operations.push({ kind: 'delete', key })
    const isCommitted = await commit(operations)
    if (isCommitted) this.#mayHavePartitionsRow = !isLevel
    return isCommitted
  }
}
