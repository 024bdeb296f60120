import type { EpochMark } from '../../ports/event-log/event-log.ts'
import type { TopicMetadata } from './cluster.ts'

/** What a reader has seen of each partition, and in which leader epoch it last checked that the log still has it. */
export class EpochTracker {
  #marks: readonly EpochMark[]
  readonly #checkedIn = new Map<number, number>()

  constructor(marks: readonly EpochMark[]) {
    this.#marks = marks
  }

  /** Forgets what belongs to another topic of the same name. */
  useLog(id: string): void {
    this.#marks = this.#marks.filter(({ logId }) => logId === id)
    this.#checkedIn.clear()
  }

  /** The marks of these partitions that a new leader may have truncated. */
  unchecked({ epochs }: TopicMetadata, partitions: readonly number[]): readonly EpochMark[] {
    const elected = new Set(
      partitions.filter((partition) => this.#checkedIn.get(partition) !== epochs[partition]),
    )
    return this.#marks.filter(({ partition, epoch }) => elected.has(partition) && epoch < epochs[partition]!)
  }

  checked({ epochs }: TopicMetadata, partitions: readonly number[]): void {
    for (const partition of partitions) this.#checkedIn.set(partition, epochs[partition]!)
  }

  /** Records a fetch from a checked partition, and returns the partition's furthest mark. */
  advance(reached: EpochMark): EpochMark {
    const furthest = this.#marks.reduce(
      (best, mark) => (mark.partition === best.partition && mark.offset > best.offset ? mark : best),
      reached,
    )
    this.#marks = [...this.#marks.filter(({ partition }) => partition !== reached.partition), furthest]
    return furthest
  }
}
