import { type Backoff, backoffMs } from '../../foundation/backoff.ts'
import { DureError } from '../../foundation/errors.ts'
import { withKeyBytes } from '../../ports/event-log/event-key.ts'
import type { EventPlace, LogEvent, LogPosition } from '../../ports/event-log/event-log.ts'
import { forwardableHeaders } from '../../ports/event-log/headers.ts'
import { PartitionUnavailableError } from '../../ports/event-log/partition-unavailable-error.ts'
import {
  after,
  countBetween,
  isAtLeast,
  later,
  leaderless,
  positionToText,
  readableEnd,
} from '../../ports/event-log/position.ts'
import { countRange } from '../../ports/key-value/count-rows.ts'
import { isCommitTooLarge, refuseArgument } from '../../ports/key-value/limits.ts'
import { inSpanOf } from '../../tracing/in-span.ts'
import { callAround } from '../core/around.ts'
import { BackgroundTask } from '../core/background-task.ts'
import { type BlockContext, pause } from '../core/block-context.ts'
import type { Claim } from '../core/claim/claim.ts'
import { hasCode, isTransient } from '../core/classify-error.ts'
import { PROJECTION_STUCK_AFTER_FAILURES } from '../core/failure-policy.ts'
import { logOf } from '../core/monitor.ts'
import { retryUntilStopped } from '../core/retry.ts'
import type { OnTrouble } from '../core/trouble.ts'
import { RESIGN } from '../election/elect.ts'
import { electionOf } from '../keyspace/view-keyspace.ts'
import { queueRange } from '../lock/waiter.ts'
import type { PublishedEvent } from '../topic/event.ts'
import type { TopicHandle } from '../topic/topic.ts'
import { EventFailure, violatesConstraint } from './event-failure.ts'
import { FailureReporter } from './failure-reporter.ts'
import type { ProjectionBatch, ProjectionTarget } from './projection-target.ts'
import { SeenEvents } from './seen-events.ts'
import { readStuck, stuckKey } from './stuck-rows.ts'
import { lastOf, verifyCheckpoint } from './verify-checkpoint.ts'

/** Maximum number of events per transaction. */
const BATCH_EVENTS = 50
/**
 * Maximum number of event batches applied while tailing the log, before the projector verifies its checkpoint again
 * and catches up in full batches.
 */
const FOLLOW_BATCHES_MAX = 100
/**
 * How long after a new version goes live the older ones are removed. Until then, readers that have cached the previous
 * live version may still use its rows.
 */
const REMOVE_OLDER_AFTER_MS = 10_000
/** A batch, or a round of catching up, that takes less than this is quick. */
const QUICK_MS = 1_000
/** Under constant traffic the lag is never zero, so a new version also goes live after this many short rounds. */
const SHORT_ROUNDS = 10
/** The time limit of a transaction, which grows each time that a single event exceeds it. */
const TIMEOUT: Backoff = { firstMs: 5_000, maxMs: 10 * 60_000 }
/** How long a newer live version may leave events unapplied before the process of an older one reports it. */
const ABANDONED_AFTER_MS = 60_000
/** An event that exceeds the time limit by this much is reported. An SQL target does not interrupt a handler. */
const OVERDUE_MS = 30_000
/** While a partition has no leader, how often the projector checks whether it has one again. */
const LEADERLESS_CHECK_MS = 5_000
const TRACE_AGE_MS_MAX = 60_000

/**
 * Creates the error for a checkpoint that changed unexpectedly: a commit of this process succeeded after its timeout,
 * or another process is the leader.
 */
const checkpointConflict = (): DureError =>
  new DureError(
    'lease-lost',
    'the checkpoint or the leader of the projection has changed: the checkpoint must be read again',
    { retryable: true },
  )

type Conditions = Pick<ProjectionBatch<never>, 'leadership' | 'ifLive'>

export interface ProjectorOptions<Data, Access> {
  readonly name: string
  readonly version: number
  readonly source: TopicHandle<Data>
  readonly target: ProjectionTarget<Access>
  readonly handle: (event: PublishedEvent<Data>, access: Access) => unknown
  readonly allowTrimmed?: boolean | undefined
  readonly onTrouble?: OnTrouble | undefined
}

/** Builds one version of a projection and keeps it up to date, while this process is the leader. */
export class Projector<Data, Access> {
  readonly #context: BlockContext
  readonly #task: BackgroundTask
  readonly #options: ProjectorOptions<Data, Access>
  readonly #removal: BackgroundTask
  readonly #startedAtMs: number
  #batchEvents = BATCH_EVENTS
  #timeouts = 0
  /** While the switch to this version keeps failing, applied events are not a recovery. */
  #isPromoting = false
  readonly #reporter: FailureReporter
  readonly #seen: SeenEvents
  /** The partitions without a leader. The live version applies the events of the others meanwhile. */
  #leaderless: readonly number[] = []

  constructor(context: BlockContext, task: BackgroundTask, options: ProjectorOptions<Data, Access>) {
    this.#context = context
    this.#task = task
    this.#options = options
    this.#startedAtMs = context.runtime.clock.wallMs()
    this.#reporter = new FailureReporter(context, task, options)
    this.#seen = new SeenEvents(context, options)
    const { name, onTrouble } = options
    this.#removal = new BackgroundTask(context, {
      where: `projection ${name}`,
      action: 'remove older versions',
      onTrouble,
    })
  }

  /** See `IdleProbe`. The projection is idle once it is live and has applied every event, or is stuck, or a newer version is live. */
  async ifIdle(): Promise<string | undefined> {
    const { source, target, version } = this.#options
    const live = (await target.live()) ?? Number.NEGATIVE_INFINITY
    if (live > version) return 'replaced'
    if (await this.#isStuck()) return 'stuck'
    if (live < version) return undefined
    const { end, withheld } = await source.log.extent(source.name, { findWithheld: true })
    if (withheld !== undefined) return undefined
    const { position = [] } = await target.checkpoint(version)
    if (isAtLeast(position, end)) return positionToText(end)
    // Kafka's last offsets may be transaction markers, which are not events.
    for await (const events of source.log.read(source.name, { from: position, to: end }))
      if (events.length > 0) return undefined
    return positionToText(end)
  }

  /** Whether some leader has failed at the current checkpoint since this process started, which may have brought the fix. */
  async #isStuck(): Promise<boolean> {
    const { name, version, target } = this.#options
    const key = stuckKey(name, version)
    const { value } = await this.#context.store.get(key)
    if (value === undefined) return false
    const { atMs = 0, cursor } = readStuck(key, value)
    if (atMs <= this.#startedAtMs) return false
    const { position } = await target.checkpoint(version)
    return cursor === (position && positionToText(position))
  }

  /**
   * Applies events until the leadership ends or a newer version of the projection is live. A failing event is retried
   * until it succeeds, or until this process resigns so that another can try it.
   */
  async run(leadership: Claim): Promise<typeof RESIGN | undefined> {
    const { target, version } = this.#options
    let removing: Promise<void> | undefined
    let handedOver: EventFailure | undefined
    let isStarting = false
    const project = async (): Promise<void> => {
      if (handedOver !== undefined) return
      while (!leadership.signal.aborted) {
        const live = await target.live()
        if (live !== undefined && live > version) {
          this.#task.succeeded()
          this.#isPromoting = false
          await this.#watchNewer(live, leadership)
          continue
        }
        isStarting = true
        const { from, end } = await this.#start(live, leadership)
        isStarting = false
        const position =
          live === version
            ? await this.#applyBacklog(from, readableEnd(end), leadership)
            : await this.#catchUp(from, live !== undefined, leadership)
        if (leadership.signal.aborted) return
        this.#isPromoting = true
        if (live !== version) await target.promote(version).then(() => target.attach?.(version, leadership))
        this.#isPromoting = false
        this.#progressed()
        removing ??= this.#removeOlder(leadership).finally(() => (removing = undefined))
        await this.#follow(position, leadership)
      }
    }
    await retryUntilStopped(this.#context.runtime, project, {
      signal: leadership.signal,
      onFailure: async (error) => {
        const delayMs = await this.#reporter.failed(error, isStarting)
        isStarting = false
        if (error instanceof EventFailure && (await this.#shouldHandOver(error))) handedOver = error
        return delayMs
      },
    })
    this.#seen.forget()
    this.#leaderless = []
    this.#reporter.resigned(handedOver)
    await target.detach?.()
    return handedOver && RESIGN
  }

  /** During a deploy, another process may have code that accepts the event. If none has, they take turns. */
  async #shouldHandOver({ isUnreadable }: EventFailure): Promise<boolean> {
    if (!isUnreadable && this.#reporter.failures < PROJECTION_STUCK_AFTER_FAILURES) return false
    try {
      return (await countRange(this.#context.store, queueRange('+election', electionOf(this.#options)))) > 1
    } catch (error) {
      this.#task.failed(error)
      return false
    }
  }

  #progressed(): void {
    this.#reporter.progressed()
    if (!this.#isPromoting && this.#leaderless.length === 0) this.#task.succeeded()
  }

  /** Waits for an event that the newer live version has not applied, and reports if that version then stands still. */
  async #watchNewer(live: number, { signal }: Claim): Promise<void> {
    const { version, source, target } = this.#options
    const { position: from = [0], topic = source.name } = await target.checkpoint(live)
    for await (const _ of source.log.read(topic, { from, signal })) break
    await pause(this.#context.runtime, ABANDONED_AFTER_MS, signal)
    if (signal.aborted) return
    const { position = [] } = await target.checkpoint(live)
    if (!isAtLeast(from, position) || (await target.live()) !== live) return this.#progressed()
    const error = new DureError(
      'unavailable',
      `version ${live} is live but applies no events, and this process has version ${version}: after a rollback, raise the version to ${live + 1}`,
    )
    this.#reporter.stalled(error)
  }

  /** Returns the backlog's range. A new version first stores a checkpoint, which retains its events. */
  async #start(live: number | undefined, leadership: Claim): Promise<Record<'from' | 'end', LogPosition>> {
    const { name, version, source, target, allowTrimmed } = this.#options
    await target.attach?.(version, leadership)
    if ((await target.recover?.(version)) === false) throw checkpointConflict()
    const checkpoint = await target.checkpoint(version)
    let extent = await verifyCheckpoint(source, checkpoint)
    const { position, origin = [] } = checkpoint
    const hasApplied = position !== undefined && !isAtLeast(origin, position)
    // A trim that began before the first checkpoint can overtake a version. It starts again, unless its rows are in use.
    const canContinue = (): boolean =>
      position !== undefined && (isAtLeast(position, extent.start) || (hasApplied && live === version))
    // A version that is being built needs every partition.
    if (leaderless(extent.end).length > 0 && !(live === version && canContinue()))
      extent = await source.log.extent(source.name)
    const { end } = extent
    const start = later([0], extent.start)
    this.#reportLeaderless(leaderless(end))
    if (position && canContinue()) {
      if (!isAtLeast(position, extent.start)) {
        const found = `the events from ${positionToText(position)} to ${positionToText(start)} were removed from ${source.name} before version ${version} applied them`
        const advice = `to rebuild it from the retained events, raise the version to ${version + 1} and set allowTrimmed: true`
        throw new DureError('compacted', `${found}: ${advice}`)
      }
      await this.#seen.recall({ start: later(start, origin), end }, position, leadership.signal)
      return { from: position, end }
    }
    const where = `projection ${name}`
    if (countBetween([], start) > 0 && !allowTrimmed) {
      const found = `version ${version} lacks the events before ${positionToText(start)}, which were removed from ${source.name}`
      const advice = 'set allowTrimmed: true if the retained events are enough'
      // A rebuild loses nothing if the version that it replaces has not seen those events either.
      const replaced = live !== undefined && live < version ? await target.checkpoint(live) : undefined
      if (replaced?.topic !== source.name || !isAtLeast(replaced.origin ?? [], start))
        refuseArgument(found, advice)
    }
    if (hasApplied) {
      // Continuing after a gap would give wrong rows, such as one whose deletion was skipped.
      if (!(await target.discard(version, checkpoint))) throw checkpointConflict()
      logOf(this.#context).warn(
        { event: 'projection-restarted', where },
        `${where}: version ${version} is built again from ${positionToText(start)}, because the events after ${positionToText(position)} were removed: check any grants on its tables, and anything that it wrote elsewhere`,
      )
      return this.#start(live, leadership)
    }
    const next = { topic: source.name, position: start, origin: start }
    const batch = { after: checkpoint, next, leadership, timeoutMs: TIMEOUT.firstMs, handle: async () => {} }
    if (!(await target.apply(version, batch))) throw checkpointConflict()
    await this.#seen.recall({ start, end }, start, leadership.signal)
    return { from: start, end }
  }

  #reportLeaderless(partitions: readonly number[]): void {
    this.#leaderless = partitions
    if (partitions.length === 0) return
    const message = `partition ${partitions[0]} of ${this.#options.source.name} has no leader or too few replicas, so only the other partitions are applied`
    this.#task.failed(new PartitionUnavailableError('unavailable', message, { retryable: true }))
  }

  /** Applies the events up to the end of the log. A rebuild also applies those that arrive in the meantime. */
  async #catchUp(from: LogPosition, isRebuild: boolean, leadership: Claim): Promise<LogPosition> {
    const { clock } = this.#context.runtime
    const { log, name } = this.#options.source
    for (let shortRounds = 0; ;) {
      const startMs = clock.monotonicMs()
      const position = await this.#applyBacklog(from, (await log.extent(name)).end, leadership)
      const count = countBetween(from, position)
      shortRounds = count <= BATCH_EVENTS || clock.monotonicMs() - startMs < QUICK_MS ? shortRounds + 1 : 0
      if (!isRebuild || count === 0 || shortRounds === SHORT_ROUNDS) return position
      from = position
    }
  }

  async #applyBacklog(from: LogPosition, end: LogPosition, leadership: Claim): Promise<LogPosition> {
    const { log, name } = this.#options.source
    let batch: LogEvent[] = []
    for await (const events of log.read(name, { from, to: end, signal: leadership.signal })) {
      for (const event of events) {
        if (batch.push(event) < BATCH_EVENTS) continue
        from = await this.#apply(batch, from, { leadership })
        batch = []
      }
    }
    return this.#apply(batch, from, { leadership })
  }

  async #removeOlder({ signal }: Claim): Promise<void> {
    await pause(this.#context.runtime, REMOVE_OLDER_AFTER_MS, signal)
    if (signal.aborted) return
    try {
      await this.#removal.retry(signal, () => this.#options.target.removeOlder())
    } catch (error) {
      // Do not report an error after the leadership has ended: the next leader removes the older versions.
      if (!signal.aborted) this.#removal.failed(error)
    }
  }

  async #follow(from: LogPosition, leadership: Claim): Promise<void> {
    const { source, target, version } = this.#options
    let batches = 0
    const onGap = async (last: EventPlace): Promise<void> => {
      if (this.#leaderless.includes(last.partition)) return
      from = await this.#apply([], from, { leadership }, after(from, last))
    }
    const signal = this.#leaderless.length === 0 ? leadership.signal : this.#untilNextCheck(leadership)
    for await (const events of source.log.read(source.name, { from, signal, onGap })) {
      // A partition that is back waits for the next check, which verifies it and recalls its earlier events.
      if (events.some(({ partition }) => this.#leaderless.includes(partition))) continue
      try {
        // A replaced version must not get ahead of the live one, because readers may still use it for a second.
        for (let at = 0; at < events.length; at += BATCH_EVENTS)
          from = await this.#apply(events.slice(at, at + BATCH_EVENTS), from, { leadership, ifLive: true })
      } catch (error) {
        if (hasCode(error, 'lease-lost') && (await target.live()) !== version) return
        throw error
      }
      if (++batches === FOLLOW_BATCHES_MAX) return
    }
  }

  #untilNextCheck({ signal }: Claim): AbortSignal {
    const check = new AbortController()
    void pause(this.#context.runtime, LEADERLESS_CHECK_MS, signal).then(() => check.abort())
    return check.signal
  }

  /** Applies events, and returns the position after them. A batch that is too large for one transaction is halved. */
  async #apply(
    events: readonly LogEvent[],
    from: LogPosition,
    conditions: Conditions,
    position = events.reduce(after, from),
  ): Promise<LogPosition> {
    const { name, source, target, version, handle } = this.#options
    const { leadership } = conditions
    if (position === from) return from
    if (events.length > this.#batchEvents) return this.#applyHalves(events, from, conditions)
    const checkpoint = target.lastWritten?.() ?? (await target.checkpoint(version))
    if (positionToText(checkpoint.position ?? []) !== positionToText(from)) throw checkpointConflict()
    const newest = events.at(-1) ?? checkpoint.last
    const last = newest && lastOf(source.name, newest)
    const { clock } = this.#context.runtime
    const quickUntilMs = clock.monotonicMs() + QUICK_MS
    let isQuick = false
    let handling: LogEvent | undefined
    let isDecoding = false
    const timeoutMs = backoffMs(TIMEOUT, this.#timeouts)
    let progressAtMs = clock.monotonicMs()
    const hang = (): DureError => {
      const cause = handling
        ? `handle has not returned for event ${handling.id}`
        : 'the database has not responded'
      return new DureError('timeout', `${cause}: look for a lock, or a call without a timeout`)
    }
    const checkProgress = (): void => {
      const leftMs = progressAtMs + timeoutMs + OVERDUE_MS - clock.monotonicMs()
      if (leftMs >= 1) {
        overdue = this.#context.runtime.timer(leftMs, checkProgress)
        return
      }
      this.#reporter.hung(hang())
    }
    let overdue = this.#context.runtime.timer(timeoutMs + OVERDUE_MS, checkProgress)
    // After a shutdown, the timer must not keep the process alive.
    const cancel = (): void => overdue.cancel()
    leadership.signal.addEventListener('abort', cancel)
    try {
      const duplicates = new Set(events.filter((event) => this.#seen.isDuplicate(event)))
      const batch: ProjectionBatch<Access> = {
        after: checkpoint,
        next: { topic: source.name, position, origin: checkpoint.origin, last },
        timeoutMs,
        ...conditions,
        handle: async (access) => {
          let reached = from
          for (const event of events) {
            handling = event
            reached = after(reached, event)
            if (duplicates.has(event)) continue
            // The event is decoded again on every attempt of the transaction, because the handler may mutate it.
            isDecoding = true
            const published = await this.#decode(event, reached)
            isDecoding = false
            const { id, key } = event
            const call = { kind: 'projection', name, id, key, attempt: this.#reporter.failures + 1 } as const
            const handler = { run: () => handle(published, access) }
            await this.#inTrace(event, async () => callAround(this.#context, call, handler))
            progressAtMs = clock.monotonicMs()
          }
          handling = undefined
          isQuick = clock.monotonicMs() < quickUntilMs
        },
      }
      const isApplied = await target.apply(version, batch).catch((error: unknown) => {
        if (events.length !== 1 || !isCommitTooLarge(error) || target.applyLarge === undefined) throw error
        return target.applyLarge(version, batch)
      })
      if (!isApplied) throw checkpointConflict()
      const applied = events.filter((event) => !duplicates.has(event))
      this.#seen.applied(applied, position)
      if (isQuick) {
        this.#batchEvents = Math.min(BATCH_EVENTS, Math.max(this.#batchEvents, 2 * events.length))
        this.#timeouts = 0
      }
      this.#progressed()
      return position
    } catch (error) {
      // A slow handler gets a transaction for each event, and then more time.
      if (!isQuick && isTransient(error) && clock.monotonicMs() > quickUntilMs) {
        this.#batchEvents = 1
        if (events.length === 1) this.#timeouts++
        if (handling !== undefined) this.#reporter.timedOut(hang())
      }
      // `invalid` means too many changes for one commit, or a row that cannot be stored. A deferred constraint also fails
      // only at the commit. The batch is then split in half, until it fits or the offending event is found.
      const isInvalid = hasCode(error, 'invalid') || (handling === undefined && violatesConstraint(error))
      if (isInvalid && events.length > 1) return this.#applyHalves(events, from, conditions)
      const event = isInvalid ? events[0] : handling
      if (event === undefined || isTransient(error)) throw error
      // Commit the earlier events, which the next leader may be unable to read.
      cancel()
      await this.#apply(events.slice(0, events.indexOf(event)), from, conditions)
      throw new EventFailure(event, error, isDecoding)
    } finally {
      cancel()
      leadership.signal.removeEventListener('abort', cancel)
    }
  }

  async #applyHalves(
    events: readonly LogEvent[],
    from: LogPosition,
    conditions: Conditions,
  ): Promise<LogPosition> {
    const half = Math.ceil(events.length / 2)
    const middle = await this.#apply(events.slice(0, half), from, conditions)
    return this.#apply(events.slice(half), middle, conditions)
  }

  /**
   * Handles a recent event inside the trace that published it. Old events are not linked, so that a rebuild does not
   * add spans to the traces of old requests.
   */
  #inTrace({ trace, timeMs }: LogEvent, run: () => Promise<unknown>): Promise<unknown> {
    const isRecent = this.#context.runtime.clock.wallMs() - timeMs < TRACE_AGE_MS_MAX
    const span = { name: `project ${this.#options.name}`, kind: 'CONSUMER' } as const
    return inSpanOf({ runtime: this.#context.runtime }, isRecent ? trace : undefined, span, run)
  }

  async #decode(event: LogEvent, position: LogPosition): Promise<PublishedEvent<Data>> {
    const { id, key, timeMs } = event
    const data = await this.#options.source.read(event.data)
    const decoded = {
      id,
      key,
      cursor: positionToText(position),
      publishedAtMs: timeMs,
      data,
      ...forwardableHeaders(event),
    }
    return withKeyBytes(decoded)
  }
}
