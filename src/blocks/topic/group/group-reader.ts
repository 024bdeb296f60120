import { LogRolledBack } from '../../../ports/event-log/compacted.ts'
import { distinctMarks } from '../../../ports/event-log/epoch-marks.ts'
import type { EpochMark, EventPlace, LogPosition } from '../../../ports/event-log/event-log.ts'
import { after, earlier, leaderless, readableEnd } from '../../../ports/event-log/position.ts'
import type { BackgroundTask } from '../../core/background-task.ts'
import { pause } from '../../core/block-context.ts'
import { hasCode } from '../../core/classify-error.ts'
import { StoredEventLog } from '../stored-log/stored-event-log.ts'
import type { TopicContext } from '../topic-context.ts'
import { BacklogScan } from './backlog-scan.ts'
import type { EventBuffer } from './event-buffer.ts'
import type { GroupHealth } from './group-health.ts'
import { TopicReplacedError } from './move/reports.ts'
import { skipTrimmed } from './skip-trimmed.ts'
import type { Slot } from './slot.ts'
import { slotOf } from './storage/group-rows.ts'

const READ = 'read events'
const READ_PARTITION = 'read a partition'
/** How long a scan is postponed while all the events that it needs are in unavailable partitions. */
const UNAVAILABLE_PAUSE_MS = 500

interface ReaderDependencies {
  readonly topic: string
  /** Names the group in log messages. */
  readonly where: string
  readonly slots: ReadonlyMap<number, Slot>
  readonly buffer: EventBuffer
  readonly health: GroupHealth
  readonly readyKeysMax: number
  /** Returns the number of keys that wait for a free handler. */
  readonly readyKeys: () => number
  /**
   * Called when reading has made progress that can be committed even though no handler has finished, for example by
   * skipping the events of other members.
   */
  readonly advanced: () => void
  readonly ifExpired: 'stop' | 'continue'
  /** Moves the group back, because an external log has reused offsets. */
  readonly repair: (to: 'retained' | 'intact') => Promise<void>
  readonly onLogId: (id: string) => Promise<void>
  /** Called when events were removed before the group handled them. */
  readonly compacted: (error: unknown) => void
}

/**
 * Reads a topic's log into a member's event buffer. The main reader follows the end of the log for all of the member's
 * keys. Separate scans go back for the events that did not fit into the buffer.
 */
export class GroupReader {
  readonly #context: TopicContext
  readonly #dependencies: ReaderDependencies
  readonly #closing = new AbortController()
  #reading: AbortController | undefined
  #resume: (() => void) | undefined
  #isScanning = false
  #isInShortScan = false
  #attemptsSinceScan = 0

  constructor(context: TopicContext, dependencies: ReaderDependencies) {
    this.#context = context
    this.#dependencies = dependencies
  }

  /**
   * Restarts reading the log, from the earliest position that any of the member's slots (virtual partitions) still
   * needs.
   */
  restart(): void {
    this.#stop()
    if (this.#closing.signal.aborted || this.#dependencies.slots.size === 0) return
    this.#reading = new AbortController()
    void this.#follow(this.#reading.signal)
    this.wake()
  }

  attempted(): void {
    this.#attemptsSinceScan++
    this.wake()
  }

  /** Resumes reading the log if it was paused. Call it when the event buffer may have room again. */
  wake(): void {
    if (!this.#isScanning && this.#isScanDue) void this.#scanWhileDue()
    if (this.#resume !== undefined && !this.#mustWait) this.#resumeNow()
  }

  close(): void {
    this.#closing.abort()
    this.#stop()
  }

  #stop(): void {
    this.#reading?.abort()
    this.#resumeNow()
  }

  #resumeNow(): void {
    this.#resume?.()
    this.#resume = undefined
  }

  get #next(): LogPosition {
    return [...this.#dependencies.slots.values()].map(({ next }) => next).reduce(earlier)
  }

  get #mustWait(): boolean {
    const { buffer, readyKeys, readyKeysMax } = this.#dependencies
    return buffer.isFull || this.#isInShortScan || readyKeys() >= readyKeysMax
  }

  /**
   * Whether it is time to rescan the log for keys that are running out of buffered events. While other keys have events
   * ready, the scan is postponed until each of those keys has had about one handler call. More keys run low in that
   * time, so one scan can serve them all.
   */
  get #isScanDue(): boolean {
    const { buffer, readyKeys } = this.#dependencies
    const { size } = buffer.starving
    if (size === 0 || !buffer.canRefill || this.#closing.signal.aborted) return false
    return size + this.#attemptsSinceScan >= readyKeys()
  }

  async #follow(signal: AbortSignal): Promise<void> {
    const { health, slots, repair, ifExpired } = this.#dependencies
    const task = health.acquire(READ)
    // A separate task, because the events of other partitions do not end this failure.
    const outage = health.acquire(READ_PARTITION)
    let hasFailed = false
    await task.loop(signal, async () => {
      const from = this.#next
      try {
        if (hasFailed) await this.#probe(from, task, signal)
        await this.#readFrom(from, { task, outage }, signal)
      } catch (error) {
        outage.reset()
        hasFailed = true
        const canRepair = this.#context.log.history !== undefined && !signal.aborted
        if (error instanceof LogRolledBack && canRepair) await repair('intact')
        // The slots are acquired again, with their stored offsets.
        else if (error instanceof LogRolledBack && !signal.aborted)
          for (const slot of [...slots.values()]) slot.lose()
        else if (error instanceof TopicReplacedError && !signal.aborted) this.#end(error)
        else if (await this.#skipTrimmed(error, signal)) return
        // Nothing has expired, so the group is beyond the end of the log.
        else if (canRepair && ifExpired === 'continue' && hasCode(error, 'compacted') && !signal.aborted)
          await repair('retained')
        else this.#rethrowUnlessCompacted(error, signal)
      }
    })
    health.release(READ)
    outage.reset()
    health.release(READ_PARTITION)
  }

  /** Moves the slots past events that a trim has removed, and returns whether that resolves `error`. */
  async #skipTrimmed(error: unknown, signal: AbortSignal): Promise<boolean> {
    const { slots, advanced } = this.#dependencies
    if (signal.aborted || slots.size === 0) return false
    const start = await skipTrimmed(this.#context, this.#dependencies, { error, from: this.#next, signal })
    if (start === undefined || signal.aborted) return false
    for (const slot of slots.values()) slot.advanceTo(start)
    advanced()
    return true
  }

  /**
   * Checks with one short read whether the log is readable again after a failure, and if so marks `task` as healthy.
   * The normal streaming read cannot confirm recovery, because it yields nothing while the topic is idle.
   */
  async #probe(from: LogPosition, task: BackgroundTask, signal: AbortSignal): Promise<void> {
    const { log } = this.#context
    const { topic } = this.#dependencies
    const { end } = await log.extent(topic, { signal, allowPartial: true })
    for await (const _ of log.read(topic, { from, to: readableEnd(end), signal })) break
    task.succeeded()
  }

  async #readFrom(
    from: LogPosition,
    { task, outage }: Record<'task' | 'outage', BackgroundTask>,
    signal: AbortSignal,
  ): Promise<void> {
    const { topic, slots, buffer, advanced, onLogId } = this.#dependencies
    let next = from
    const advance = (): void => {
      for (const slot of slots.values()) slot.advanceTo(next)
      advanced()
    }
    const onGap = (last: EventPlace): void => {
      next = after(next, last)
      if (!signal.aborted) advance()
    }
    const onOutage = (error: unknown): void =>
      void (error === undefined ? outage.succeeded() : outage.failed(error))
    let marks = distinctMarks([...slots.values()].flatMap((slot) => slot.marks))
    const onMark = (mark: EpochMark): void => {
      if (signal.aborted) return
      marks = [
        ...marks.filter(({ partition, logId }) => partition !== mark.partition && logId === mark.logId),
        mark,
      ]
      for (const slot of slots.values()) slot.marks = marks
    }
    const options = { from, signal, marks, onMark, onGap, onLogId, onOutage }
    for await (const events of this.#context.log.read(topic, options)) {
      task.succeeded()
      for (const event of events) {
        while (this.#mustWait && !signal.aborted) await new Promise<void>((resume) => (this.#resume = resume))
        // Stop if the reader was restarted. The new reader may start earlier in the log, for slots that this member has
        // acquired meanwhile.
        if (signal.aborted) return
        next = after(next, event)
        const slot = slots.get(slotOf(event.key))
        if (slot !== undefined) buffer.add(slot, event)
      }
      if (signal.aborted) return
      advance()
    }
  }

  async #scanWhileDue(): Promise<void> {
    this.#isScanning = true
    const { signal } = this.#closing
    let isOpen = true
    while (isOpen && this.#isScanDue) {
      const scanned = await this.#dependencies.health.retryUntilStopped('read a backlog', signal, () =>
        this.#scan(signal),
      )
      isOpen = scanned !== undefined
    }
    this.#isScanning = false
  }

  async #scan(signal: AbortSignal): Promise<true> {
    const { topic, buffer, advanced } = this.#dependencies
    const { log, runtime } = this.#context
    const unavailable =
      log instanceof StoredEventLog
        ? []
        : leaderless((await log.extent(topic, { signal, allowPartial: true })).end)
    const scan = BacklogScan.plan(buffer, unavailable)
    if (scan === undefined) {
      if (buffer.starving.size > 0) await pause(runtime, UNAVAILABLE_PAUSE_MS, signal)
      return true
    }
    this.#attemptsSinceScan = 0
    this.#isInShortScan = scan.isShort
    try {
      await scan.run(log, topic, signal)
      advanced()
    } catch (error) {
      const start = await skipTrimmed(this.#context, this.#dependencies, { error, from: scan.from, signal })
      if (start === undefined) this.#rethrowUnlessCompacted(error, signal)
      else {
        scan.endAt(start)
        advanced()
      }
    } finally {
      this.#isInShortScan = false
      this.wake()
    }
    return true
  }

  #rethrowUnlessCompacted(error: unknown, signal: AbortSignal): void {
    if (signal.aborted || !hasCode(error, 'compacted')) throw error
    // The main reader repairs these, so a scan only has to be retried.
    if (this.#dependencies.ifExpired === 'continue' || error instanceof LogRolledBack) throw error
    this.#end(error)
  }

  #end(error: unknown): void {
    this.close()
    this.#dependencies.compacted(error)
  }
}
