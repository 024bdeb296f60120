import type { GroupId } from '../../../foundation/ids.ts'
import type { Entry } from '../../../protocols/raft/entry.ts'
import type { Disk } from '../../../runtime/disk.ts'
import { readBatch } from './batch.ts'
import type { Extent } from './extent.ts'
import { decodeBatch, entryVisitor } from './record-decoder.ts'
import { segmentName } from './segment.ts'

/** A request for entries of one group, which are all in one extent. */
export interface EntriesRead {
  readonly extent: Extent
  readonly group: GroupId
  readonly first: number
  readonly last: number
  readonly bytesMax: number
  readonly done: (entries: readonly Entry[]) => void
}

interface ExtentReaderOptions {
  readonly disk: Disk
  readonly directory: string
  readonly failed: (error: Error) => void
  readonly onIdle: () => void
}

/**
 * Reads entries back from the log's files, one extent at a time, which bounds the memory. The oldest extent goes first,
 * so that the groups of a lagging node advance together, and share their reads.
 */
export class ExtentReader {
  readonly #options: ExtentReaderOptions
  #waiting: EntriesRead[] = []
  #reading: Extent | undefined
  #isStopped = false

  constructor(options: ExtentReaderOptions) {
    this.#options = options
  }

  get isBusy(): boolean {
    return this.#reading !== undefined
  }

  needs(segment: number): boolean {
    return (
      this.#reading?.segment === segment || this.#waiting.some(({ extent }) => extent.segment === segment)
    )
  }

  /** The entries must be durable. */
  read(request: EntriesRead): void {
    this.#waiting.push(request)
    if (!this.isBusy) this.#readNext()
  }

  stop(): void {
    this.#isStopped = true
    this.#waiting = []
  }

  #readNext(): void {
    const { disk, directory, failed, onIdle } = this.#options
    const [extent] = this.#waiting
      .map((request) => request.extent)
      .sort((a, b) => a.segment - b.segment || a.startBytes - b.startBytes)
    this.#reading = extent
    if (extent === undefined) return onIdle()
    disk.open(`${directory}/${segmentName(extent.segment)}`, { create: false }, (openError, file) => {
      if (openError !== undefined) return failed(openError)
      // The newest extent may grow during the read, so later requests wait for the next one.
      const requests = this.#waiting.filter((request) => request.extent === extent)
      this.#waiting = this.#waiting.filter((request) => request.extent !== extent)
      file.read(extent.startBytes, extent.endBytes - extent.startBytes, (readError, bytes) =>
        file.close((closeError) => {
          const error = readError ?? closeError ?? this.#answer(requests, extent, bytes)
          if (error !== undefined) return failed(error)
          this.#readNext()
        }),
      )
    })
  }

  #answer(requests: readonly EntriesRead[], extent: Extent, bytes: Uint8Array): Error | undefined {
    const found = new Map<GroupId, Map<number, Entry>>(requests.map(({ group }) => [group, new Map()]))
    // If an index was written twice, the later entry wins.
    const visitor = entryVisitor((group, entries) => {
      const byIndex = found.get(group)
      if (byIndex !== undefined) for (const entry of entries) byIndex.set(entry.index, entry)
    })
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
    for (let at = 0; at < bytes.length;) {
      const batch = readBatch(bytes, view, at)
      const offsetBytes = extent.startBytes + at
      if (batch?.segment !== extent.segment || batch.offsetBytes !== offsetBytes)
        return new Error(`segment ${extent.segment} is damaged at offset ${offsetBytes}`)
      decodeBatch(batch.body, visitor)
      at = batch.endBytes
    }
    for (const request of requests) {
      const entries = take(found.get(request.group)!, request)
      if (entries === undefined)
        return new Error(`segment ${extent.segment} lacks expected entries of group ${request.group}`)
      if (!this.#isStopped) request.done(entries)
    }
    return undefined
  }
}

function take(
  byIndex: ReadonlyMap<number, Entry>,
  { first, last, bytesMax }: EntriesRead,
): Entry[] | undefined {
  const entries: Entry[] = []
  let sizeBytes = 0
  for (let index = first; index <= last; index++) {
    const entry = byIndex.get(index)
    if (entry === undefined) return undefined
    sizeBytes += entry.data.length
    if (sizeBytes > bytesMax && index > first) break
    entries.push(entry)
  }
  return entries
}
