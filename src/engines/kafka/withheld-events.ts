import type { LogPosition, WithheldEvents } from '../../ports/event-log/event-log.ts'
import type { TopicMetadata } from './cluster.ts'
import type { BatchHeader } from './fetch-response.ts'
import { joinRuns, PartitionScan } from './partition-scan.ts'

/** No fetch starts after a call has taken this long. The next call continues the scan. */
const SCAN_MS = 2_000

/** Fetches uncommitted batches from an offset of each partition. A partition with an error has none. */
export type FetchHeaders = (
  offsets: ReadonlyMap<number, number>,
) => Promise<ReadonlyMap<number, Iterable<BatchHeader>>>

interface Offsets {
  /** The last stable offsets. */
  readonly end: LogPosition
  /** The high watermarks. */
  readonly written: LogPosition
}

/**
 * Finds the committed events behind the open transactions of one topic. A scan is kept for as long as its transaction is
 * open, so that frequent callers fetch each batch once.
 */
export class WithheldEventFinder {
  /** By partition. The log of another topic id or leader epoch may have other records at the same offsets. */
  readonly #scans = new Map<number, { readonly origin: string; readonly scan: PartitionScan }>()
  #latest: Promise<unknown> = Promise.resolve()

  async find(
    metadata: TopicMetadata,
    { end, written }: Offsets,
    fetch: FetchHeaders,
  ): Promise<WithheldEvents | undefined> {
    const scans = new Map<number, PartitionScan>()
    for (const [partition, offset] of end.entries())
      if (written[partition]! > offset) scans.set(partition, this.#scanOf(metadata, partition, offset))
    if (scans.size === 0) return undefined
    const untilMs = performance.now() + SCAN_MS
    const scanning = this.#latest.then(() => advance(new Map(scans), { written, untilMs }, fetch))
    // This call reports its own error, and the next one fetches again.
    this.#latest = scanning.catch(() => {})
    await scanning
    const runs = end.map((_, partition) => scans.get(partition)?.committedUpTo(written[partition]!))
    const total = runs.reduce(joinRuns)
    return total && { end: runs.map((run) => run?.end ?? 0), count: total.count, oldestAtMs: total.timeMs }
  }

  #scanOf({ id, epochs }: TopicMetadata, partition: number, lastStableOffset: number): PartitionScan {
    const origin = `${id} ${epochs[partition]} ${lastStableOffset}`
    if (this.#scans.get(partition)?.origin !== origin)
      this.#scans.set(partition, { origin, scan: new PartitionScan(lastStableOffset) })
    return this.#scans.get(partition)!.scan
  }
}

async function advance(
  scans: Map<number, PartitionScan>,
  { written, untilMs }: { readonly written: LogPosition; readonly untilMs: number },
  fetch: FetchHeaders,
): Promise<void> {
  for (let hasAdvanced = true; hasAdvanced && performance.now() < untilMs;) {
    const unfinished = [...scans].filter(([partition, { next }]) => next < written[partition]!)
    if (unfinished.length === 0) return
    const fetched = await fetch(new Map(unfinished.map(([partition, { next }]) => [partition, next])))
    hasAdvanced = false
    for (const [partition, scan] of unfinished) {
      const from = scan.next
      for (const batch of fetched.get(partition) ?? []) scan.add(batch)
      if (scan.next === from) continue
      hasAdvanced = true
      // Callers must wait for this partition in any case, so further fetches would only refine the count.
      if (scan.hasCommitted) scans.delete(partition)
    }
  }
}
