import { assert } from '../../../foundation/assert.ts'
import { DureError } from '../../../foundation/errors.ts'
import type { GroupId, LogIndex } from '../../../foundation/ids.ts'
import { mark } from '../../../foundation/marks.ts'
import type { Entry } from '../../../protocols/raft/entry.ts'
import type { Clock } from '../../../runtime/clock.ts'
import type { Disk, DiskFile } from '../../../runtime/disk.ts'
import type { Random } from '../../../runtime/random.ts'
import { BATCH_HEADER_BYTES, writeBatchHeader } from './batch.ts'
import { BatchBuffer, BODY_AT } from './batch-buffer.ts'
import { type Extent, extentAt } from './extent.ts'
import { ExtentReader } from './extent-reader.ts'
import { LiveRecords } from './live-records.ts'
import type { Log, LogRecord } from './log.ts'
import { encodeRecord, encodeReleased, encodeRestated, encodeRewritten } from './record-encoder.ts'
import type { RecoveredLog } from './recovery.ts'
import { RetainedEntries } from './retained-entries.ts'
import { type NeededEntries, readNeededEntries } from './rewrite.ts'
import { type LogOwner, SECTOR_BYTES, segmentName, writeSegmentHeader } from './segment.ts'
import { prepareSegment, type SpareSegment } from './spare-segment.ts'

export interface SegmentedLogOptions {
  readonly disk: Disk
  readonly clock: Clock
  readonly random: Random
  readonly abort: (reason: Error) => void
  /** Defers a write until pending input is handled (`Runtime.soon`), so that a burst of appends shares one write. */
  readonly soon: (run: () => void) => void
  readonly directory: string
  readonly owner: LogOwner
  readonly segmentBytes: number
}

interface ActiveSegment {
  readonly sequence: number
  readonly file: DiskFile
  readonly salt: number
  endBytes: number
}

/** Memory that a batch buffer keeps between batches. */
const BUFFER_BYTES_MAX = 4 << 20
/** Maximum bytes of old entries rewritten per batch. Small, so that new appends are not delayed. */
const REWRITE_BYTES_MAX = 256 << 10
/** The log may grow to twice its live data plus this many segments before old segments are rewritten. */
const SLACK_SEGMENTS = 4

/**
 * The write-ahead log, stored as a series of segment files (see `Log` and DESIGN.md). Appends fill one of two buffers
 * while the other is being written, so only one write is in flight at a time.
 */
export class SegmentedLog implements Log {
  readonly #options: SegmentedLogOptions
  readonly #retained = new RetainedEntries()
  readonly #live = new LiveRecords((group, run) => this.#retained.compacted(group, run))
  readonly #reader: ExtentReader
  /** Sizes of used segments, oldest first. */
  readonly #segments = new Map<number, number>()
  #active: ActiveSegment | undefined
  #extent: Extent | undefined
  #nextSegment: number
  #nextBatch: number
  /** The oldest needed segment, as recorded in the latest batch. That batch may not be durable yet. */
  #statedOldest: number
  /** The oldest needed segment, as recorded in a batch that is already durable. Earlier segments may be deleted. */
  #releasedBefore: number

  #gathering = new BatchBuffer()
  #writing = new BatchBuffer()
  #gatheringDone: (() => void)[] = []
  #writingDone: (() => void)[] = []
  #gatheringSinceMs: number | undefined
  #writingSinceMs: number | undefined
  #lastSyncMs = 0
  #isWriting = false
  #isScheduled = false

  #spare: SpareSegment | undefined
  #isPreparing = false
  #isRewriting = false
  #isRemoving = false
  #failed = false
  #closed: (() => void) | undefined

  constructor(options: SegmentedLogOptions, recovered: RecoveredLog, spare: SpareSegment | undefined) {
    this.#options = options
    this.#reader = new ExtentReader({
      disk: options.disk,
      directory: options.directory,
      failed: (error) => this.#abort('cannot read a segment of the log', error),
      onIdle: () => {
        this.#removeReleased()
        this.#finishClose()
      },
    })
    for (const { sequence, sizeBytes } of recovered.segments) this.#segments.set(sequence, sizeBytes)
    for (const group of recovered.groups) this.#live.restore(group, (index) => group.extentOf(index))
    const { active } = recovered
    if (active !== undefined) {
      const { sequence, salt } = active.header
      this.#active = { sequence, salt, file: active.file, endBytes: active.endBytes }
    }
    this.#nextSegment = (active?.header.sequence ?? 0) + 1
    this.#nextBatch = recovered.nextBatch
    this.#statedOldest = recovered.oldestNeeded
    this.#releasedBefore = recovered.oldestNeeded
    this.#spare = spare
    this.#prepare()
    this.#removeReleased()
  }

  get sizeBytes(): number {
    let size = this.#spare?.file.sizeBytes ?? 0
    for (const bytes of this.#segments.values()) size += bytes
    return size
  }

  get retainedBytes(): number {
    return this.#retainedSegments().reduce((sum, sequence) => sum + this.#segments.get(sequence)!, 0)
  }

  get waitingSinceMs(): number | undefined {
    return this.#writingSinceMs ?? this.#gatheringSinceMs
  }

  get lastSyncMs(): number {
    return this.#lastSyncMs
  }

  append(record: LogRecord, done: () => void): void {
    assert(this.#closed === undefined, 'nothing is appended to a log that was closed')
    this.#live.append(record)
    encodeRecord(this.#gathering, record)
    this.#pending(done)
  }

  retain(group: GroupId, afterIndex: LogIndex | undefined): void {
    this.#retained.retain(group, afterIndex)
    this.#removeReleased()
  }

  limitRetained(bytesMax: number): void {
    while (this.retainedBytes > bytesMax) this.#retained.giveUp(Math.min(...this.#retainedSegments()))
    this.#removeReleased()
  }

  read(group: GroupId, first: LogIndex, bytesMax: number, done: (entries: readonly Entry[]) => void): void {
    // The entries may have been rewritten into a batch that is not durable yet.
    this.#afterPendingWrites(() => {
      if (this.#closed !== undefined) return
      const run = this.#retained.runOf(group, first)
      if (run === undefined) done([])
      else this.#reader.read({ extent: run.extent, group, first, last: run.last, bytesMax, done })
    })
  }

  /** Writes the first segment of a new log, which marks the log as existing. */
  begin(done: () => void): void {
    this.#pending(done)
  }

  close(done: () => void): void {
    assert(this.#closed === undefined, 'a log is closed once')
    this.#closed = done
    this.#reader.stop()
    this.#finishClose()
  }

  #pending(done: () => void): void {
    this.#gatheringDone.push(done)
    this.#gatheringSinceMs ??= this.#options.clock.monotonicMs()
    if (this.#isWriting || this.#isScheduled) return
    this.#isScheduled = true
    this.#options.soon(() => {
      this.#isScheduled = false
      this.#write()
    })
  }

  #afterPendingWrites(run: () => void): void {
    if (this.#gatheringDone.length > 0) this.#gatheringDone.push(run)
    else if (this.#isWriting) this.#writingDone.push(run)
    else this.#options.soon(run)
  }

  #write(): void {
    if (this.#isWriting || this.#failed || this.#gatheringDone.length === 0) return
    const batch = this.#gathering
    const isRoll = !this.#fits(batch.bodyBytes)
    if (isRoll && this.#spare === undefined) return this.#prepare()
    if (isRoll) this.#roll(batch)
    const active = this.#active!
    const extent = extentAt(this.#extent, active.sequence, active.endBytes)
    this.#extent = extent
    this.#live.place(extent)
    this.#stateReleased(batch)

    const { salt, sequence, endBytes } = active
    const end = batch.pad()
    const header = { salt, segment: sequence, sequence: this.#nextBatch, offsetBytes: endBytes }
    const headerAt = BODY_AT - BATCH_HEADER_BYTES
    writeBatchHeader(batch.bytes, batch.view, headerAt, batch.bodyBytes, header)
    if (isRoll) {
      const { owner } = this.#options
      writeSegmentHeader(batch.bytes, batch.view, { owner, salt, sequence, firstBatch: this.#nextBatch })
    }
    const from = isRoll ? 0 : headerAt
    const offset = endBytes - (headerAt - from)

    const done = this.#gatheringDone
    const releasedBefore = this.#statedOldest
    this.#nextBatch++
    active.endBytes = offset + (end - from)
    this.#gathering = this.#writing
    this.#writing = batch
    this.#writingDone = done
    this.#gatheringDone = []
    this.#gatheringSinceMs = undefined
    const beganMs = this.#options.clock.monotonicMs()
    this.#writingSinceMs = beganMs
    this.#isWriting = true
    active.file.writeSynced(offset, batch.bytes.subarray(from, end), (error) => {
      if (error !== undefined) return this.#abort(`cannot write to the log, ${active.file.path}`, error)
      batch.clear(BUFFER_BYTES_MAX)
      extent.endBytes = active.endBytes
      this.#segments.set(active.sequence, active.file.sizeBytes)
      this.#releasedBefore = releasedBefore
      this.#isWriting = false
      this.#writingSinceMs = undefined
      this.#lastSyncMs = this.#options.clock.monotonicMs() - beganMs
      this.#write()
      for (let i = 0; i < done.length; i++) done[i]!()
      this.#removeReleased()
      this.#rewriteOldest()
      this.#finishClose()
    })
  }

  /**
   * Whether a batch fits in the active segment. A batch larger than a whole segment gets its own segment, which grows
   * beyond its preallocated size.
   */
  #fits(bodyBytes: number): boolean {
    if (this.#active === undefined) return false
    const capacity = Math.max(this.#active.file.sizeBytes, this.#options.segmentBytes)
    return this.#active.endBytes + BATCH_HEADER_BYTES + bodyBytes + RELEASED_BYTES_MAX <= capacity
  }

  /**
   * Starts the next segment. Its first batch repeats every group's Raft state and log bounds, so that recovery does not
   * need an older segment for them.
   */
  #roll(batch: BatchBuffer): void {
    const { sequence, file } = this.#spare!
    this.#spare = undefined
    this.#active?.file.close((error) => {
      if (error !== undefined) this.#abort('cannot close a segment of the log', error)
    })
    const salt = this.#options.random.integer(1, 0xffff_ffff)
    this.#active = { sequence, file, salt, endBytes: SECTOR_BYTES }
    this.#segments.set(sequence, file.sizeBytes)
    this.#nextSegment = sequence + 1
    for (const records of this.#live.groups.values()) {
      encodeRestated(batch, records.group, records.hardState, records.base, records.last)
    }
    encodeReleased(batch, this.#statedOldest)
    this.#prepare()
  }

  /**
   * Records in the batch which old segments are no longer needed. They are deleted only once that is durable, so that
   * recovery can tell a deleted segment from a lost one.
   */
  #stateReleased(batch: BatchBuffer): void {
    const oldest = this.#oldestNeeded()
    if (oldest === this.#statedOldest) return
    this.#statedOldest = oldest
    this.#retained.refresh()
    encodeReleased(batch, oldest)
  }

  #oldestNeeded(): number {
    for (const sequence of this.#segments.keys()) {
      if (sequence === this.#active!.sequence || this.#live.isNeeded(sequence)) return sequence
    }
    return this.#active!.sequence
  }

  /** The released segments that retained entries keep on the disk. */
  #retainedSegments(): number[] {
    return [...this.#retained.segments].filter(
      (sequence) => sequence < this.#releasedBefore && this.#segments.has(sequence),
    )
  }

  #oldestRemovable(): number | undefined {
    for (const sequence of this.#segments.keys()) {
      if (sequence >= this.#releasedBefore) break
      if (!this.#retained.segments.has(sequence) && !this.#reader.needs(sequence)) return sequence
    }
    return undefined
  }

  #removeReleased(): void {
    if (this.#isRemoving || this.#failed) return
    const oldest = this.#oldestRemovable()
    if (oldest === undefined) return
    this.#isRemoving = true
    const { disk, directory } = this.#options
    disk.remove(`${directory}/${segmentName(oldest)}`, (error) => {
      this.#isRemoving = false
      if (error !== undefined) return this.#abort('cannot remove a segment of the log', error)
      this.#segments.delete(oldest)
      this.#removeReleased()
      this.#finishClose()
    })
  }

  #prepare(): void {
    if (this.#spare !== undefined || this.#isPreparing || this.#failed) return
    this.#isPreparing = true
    const { disk, directory, segmentBytes } = this.#options
    prepareSegment(disk, directory, this.#nextSegment, segmentBytes, (error, spare) => {
      this.#isPreparing = false
      if (error !== undefined) return this.#abort('cannot prepare a segment of the log', error)
      this.#spare = spare
      this.#write()
      this.#finishClose()
    })
  }

  /**
   * Copies the still-needed entries of the oldest segment to the end of the log, so that the segment can be deleted.
   * Segments are deleted oldest first, so one idle Raft group would otherwise keep all later segments on disk.
   */
  #rewriteOldest(): void {
    if (this.#isRewriting || this.#failed || this.#closed !== undefined) return
    const bound = 2 * this.#live.liveBytes + SLACK_SEGMENTS * this.#options.segmentBytes
    const oldest = this.#oldestNeeded()
    if (this.sizeBytes - this.retainedBytes <= bound || oldest === this.#active!.sequence) return
    if (!this.#live.isNeeded(oldest)) return
    this.#isRewriting = true
    mark('storage/segment-rewritten')
    const { disk, directory } = this.#options
    readNeededEntries(disk, directory, oldest, this.#live, (error, needed) => {
      if (error !== undefined) return this.#abort('cannot read a segment of the log', error)
      this.#rewriteSlice(oldest, needed)
    })
  }

  #rewriteSlice(segment: number, needed: NeededEntries): void {
    if (this.#closed !== undefined || this.#failed) {
      this.#isRewriting = false
      return this.#finishClose()
    }
    let bytes = 0
    for (const [group, read] of needed) {
      for (const { first, last } of this.#live.runsIn(group, segment)) {
        // Rewrite only the entries that are still needed now. Others may have been replaced or compacted since the
        // segment was read.
        const entries = takeEntries(read, first, last, REWRITE_BYTES_MAX - bytes)
        if (entries === undefined) return this.#missing(segment, group)
        if (entries.length === 0) break
        this.#live.move(group, segment, entries)
        encodeRewritten(this.#gathering, group, entries)
        for (const { data } of entries) bytes += data.length + 1
      }
    }
    if (bytes > 0) return this.#pending(() => this.#rewriteSlice(segment, needed))
    if (this.#live.isNeeded(segment)) return this.#missing(segment, undefined)
    this.#isRewriting = false
    this.#rewriteOldest()
  }

  #missing(segment: number, group: GroupId | undefined): void {
    const what = group === undefined ? 'a group' : `group ${group}`
    this.#abort(
      'cannot rewrite a segment of the log',
      new Error(`segment ${segment} lacks expected entries of ${what}`),
    )
  }

  #finishClose(): void {
    const busy =
      this.#isWriting || this.#isPreparing || this.#isRemoving || this.#isRewriting || this.#reader.isBusy
    if (this.#closed === undefined || busy || this.#gatheringDone.length > 0 || this.#failed) return
    const done = this.#closed
    const files = [this.#active?.file, this.#spare?.file].filter((file) => file !== undefined)
    this.#active = undefined
    this.#spare = undefined
    this.#failed = true
    let open = files.length
    for (const file of files) file.close(() => --open === 0 && done())
    if (open === 0) done()
  }

  /** Aborts the process after an I/O error in the log, because it is no longer known what reached the disk. */
  #abort(what: string, cause: Error): void {
    if (this.#failed) return
    this.#failed = true
    this.#options.abort(
      new DureError('disk', `${what}: ${cause.message}. This node stops; nothing it acknowledged is lost`, {
        outcome: 'unknown',
        cause,
      }),
    )
  }
}

const RELEASED_BYTES_MAX = 16

/**
 * Returns as many of the entries with indexes `first` to `last` as fit in the byte limit, or undefined if `read` lacks
 * one of them.
 */
function takeEntries(
  read: ReadonlyMap<number, Entry>,
  first: number,
  last: number,
  bytesMax: number,
): readonly Entry[] | undefined {
  const entries: Entry[] = []
  let bytes = 0
  for (let index = first; index <= last && bytes < bytesMax; index++) {
    const entry = read.get(index)
    if (entry === undefined) return undefined
    entries.push(entry)
    // Count one extra byte per entry, so that empty entries cannot make the batch unbounded.
    bytes += entry.data.length + 1
  }
  return entries
}
