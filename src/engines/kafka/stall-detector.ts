import type { TopicAdmin } from './topic-admin.ts'

/** A transaction is normal until it is this old. By default, Kafka aborts that of a crashed producer after 60 seconds. */
const STALL_MS = 30_000
/** A partition that no reader has fetched for this long is not known to be stalled. */
const OBSERVED_MS = 10_000

interface OpenTransaction {
  readonly firstOffset: number
  readonly sinceMs: number
  seenAtMs: number
  checkAtMs: number
  isWithholding: boolean
}

interface FetchedOffsets {
  readonly partitionIndex: number
  readonly highWatermark: bigint
  readonly lastStableOffset: bigint
}

/** Finds transactions that stay open while committed events wait behind them. All reads of a log share it. */
export class StallDetector {
  readonly #admin: TopicAdmin
  /** The oldest open transaction, by topic and partition. */
  readonly #topics = new Map<string, Map<number, OpenTransaction>>()

  constructor(admin: TopicAdmin) {
    this.#admin = admin
  }

  /** Records the offsets in the response to a fetch. */
  observe(
    topic: string,
    offsets: FetchedOffsets,
    onStall: ((description: string) => void) | undefined,
  ): void {
    const partition = offsets.partitionIndex
    const firstOffset = Number(offsets.lastStableOffset)
    if (firstOffset >= offsets.highWatermark) return void this.#topics.get(topic)?.delete(partition)
    const partitions = this.#topics.getOrInsertComputed(topic, () => new Map<number, OpenTransaction>())
    const nowMs = performance.now()
    let open = partitions.get(partition)
    if (open?.firstOffset !== firstOffset) {
      open = {
        firstOffset,
        sinceMs: nowMs,
        seenAtMs: nowMs,
        checkAtMs: nowMs + STALL_MS,
        isWithholding: false,
      }
      partitions.set(partition, open)
    }
    open.seenAtMs = nowMs
    if (open.isWithholding || nowMs < open.checkAtMs) return
    open.checkAtMs = nowMs + STALL_MS
    void this.#check(topic, partition, open).then(() => {
      if (open.isWithholding) onStall?.(describe(topic, partition, open))
    })
  }

  /** See `EventLog.stallOf`. */
  stallOf(topic: string): string | undefined {
    for (const [partition, open] of this.#topics.get(topic) ?? [])
      if (open.isWithholding && performance.now() - open.seenAtMs < OBSERVED_MS)
        return describe(topic, partition, open)
    return undefined
  }

  async #check(topic: string, partition: number, open: OpenTransaction): Promise<void> {
    try {
      const { end, withheld } = await this.#admin.extent(topic, { allowPartial: true, findWithheld: true })
      open.isWithholding = end[partition] === open.firstOffset && (withheld?.end[partition] ?? 0) > 0
    } catch {
      // The reader's own fetches report an outage, and the check is repeated.
    }
  }
}

function describe(topic: string, partition: number, { firstOffset, sinceMs }: OpenTransaction): string {
  const seconds = Math.round((performance.now() - sinceMs) / 1_000)
  const found = `events in partition ${partition} of ${topic} wait behind a Kafka transaction at offset ${firstOffset}, which has been open for at least ${seconds} s`
  return `${found}: find its producer with kafka-transactions.sh describe-producers`
}
