import { errorDetails } from '../../foundation/error-details.ts'
import { DureError } from '../../foundation/errors.ts'
import type { EventPlace, LogEvent, LogPosition } from '../../ports/event-log/event-log.ts'
import { after, positionToText } from '../../ports/event-log/position.ts'
import { inSpanOf } from '../../tracing/in-span.ts'
import { BackgroundTask } from '../core/background-task.ts'
import { type BlockContext, pause } from '../core/block-context.ts'
import type { Claim } from '../core/claim/claim.ts'
import { hasCode, isTransient } from '../core/classify-error.ts'
import { errorText } from '../core/error-text.ts'
import { PROJECTION_BACKOFF, PROJECTION_STUCK_AFTER_FAILURES, retryDelayMs } from '../core/failure-policy.ts'
import { logOf, reportTrouble } from '../core/monitor.ts'
import { retryUntilStopped } from '../core/retry.ts'
import type { OnTrouble } from '../core/trouble.ts'
import type { PublishedEvent } from '../topic/event.ts'
import type { TopicHandle } from '../topic/topic.ts'
import type { ProjectionTarget } from './projection-target.ts'

/** Maximum number of events per transaction. */
const BATCH_EVENTS = 50
/**
 * Maximum number of event batches applied while tailing the log, before the projector checks again which version is
 * live and catches up.
 */
const FOLLOW_BATCHES_MAX = 100
/**
 * How long after a new version goes live the older ones are removed. Until then, readers that have cached the previous
 * live version may still use its rows.
 */
const REMOVE_OLDER_AFTER_MS = 10_000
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

/** An event could not be decoded or handled, although the store and the target work. `cause` is the thrown value. */
class EventFailure extends Error {
  readonly event: LogEvent

  constructor(event: LogEvent, cause: unknown) {
    super(`cannot handle event ${event.id} with key ${JSON.stringify(event.key)}`, { cause })
    this.event = event
  }
}

export interface ProjectorOptions<Data, Access> {
  readonly name: string
  readonly version: number
  readonly source: TopicHandle<Data>
  readonly target: ProjectionTarget<Access>
  readonly handle: (event: PublishedEvent<Data>, access: Access) => unknown
  readonly onTrouble: OnTrouble | undefined
}

/** Builds one version of a projection and keeps it up to date, while this process is the leader. */
export class Projector<Data, Access> {
  readonly #context: BlockContext
  readonly #task: BackgroundTask
  readonly #options: ProjectorOptions<Data, Access>
  /**
   * Whether this projection version had a checkpoint at the last read. If the checkpoint then disappears, a newer
   * version has gone live and deleted this version's data.
   */
  #hasCheckpoint = false
  /** Consecutive failures without progress. */
  #failures = 0
  #isStuck = false

  constructor(context: BlockContext, task: BackgroundTask, options: ProjectorOptions<Data, Access>) {
    this.#context = context
    this.#task = task
    this.#options = options
  }

  /**
   * Applies events until the leadership ends or a newer version of the projection is live. A failing event is retried
   * until it succeeds.
   */
  async run(leadership: Claim): Promise<void> {
    const { target, version } = this.#options
    let removing: Promise<void> | undefined
    const project = async (): Promise<void> => {
      while (!leadership.signal.aborted) {
        const live = await target.live()
        if (live !== undefined && live > version) {
          this.#task.succeeded()
          break
        }
        await this.#catchUp(leadership)
        if (live !== version) await target.promote(version)
        this.#progressed()
        removing ??= this.#removeOlder(leadership).finally(() => (removing = undefined))
        await this.#follow(leadership)
      }
    }
    await retryUntilStopped(this.#context.runtime, project, {
      signal: leadership.signal,
      onFailure: (error) => this.#failed(error),
    })
    // This process has stopped projecting, so clear its failure state. The next leader reports any event that still
    // fails.
    this.#failures = 0
    this.#isStuck = false
    this.#task.restore()
  }

  /** Reports a failure, and returns the delay before the next attempt. */
  async #failed(error: unknown): Promise<number> {
    const { name, version, target, onTrouble } = this.#options
    const where = `projection ${name}`
    const failures = ++this.#failures
    if (!(error instanceof EventFailure)) {
      // Report a transient error to `onTrouble` once it has recurred several times. `#task.failed` reports permanent
      // errors itself.
      if (failures === PROJECTION_STUCK_AFTER_FAILURES && isTransient(error)) {
        reportTrouble(this.#context, onTrouble, { kind: 'stuck', where, error, summary: 'cannot continue' })
      }
      return this.#task.failed(error)
    }
    const { cause, event, message } = error
    const fields = { version, id: event.id, key: event.key }
    this.#task.succeeded()
    this.#task.degrade(cause)
    if (failures === 1) {
      logOf(this.#context).warn(
        { event: 'retrying', where, err: cause, ...fields },
        `${where}: ${message}, retrying with backoff: ${errorText(cause)}`,
      )
    }
    if (failures >= PROJECTION_STUCK_AFTER_FAILURES) {
      const summary = `${message}, and is blocked until it succeeds`
      if (!this.#isStuck) {
        reportTrouble(this.#context, onTrouble, { kind: 'stuck', where, error: cause, summary, fields })
      }
      this.#isStuck = true
      await target
        .recordStuck?.(version, {
          error: `${message}: ${errorText(cause)}`,
          errorDetails: errorDetails(cause, this.#context.runtime),
        })
        .catch((writeError: unknown) => this.#task.failed(writeError))
    }
    return retryDelayMs(this.#context.runtime, failures, PROJECTION_BACKOFF)
  }

  #progressed(): void {
    if (this.#isStuck) {
      const where = `projection ${this.#options.name}`
      const fields = { event: 'recovered', where, failures: this.#failures }
      logOf(this.#context).warn(fields, `${where}: is no longer stuck`)
    }
    this.#failures = 0
    this.#isStuck = false
    this.#task.restore()
    this.#task.succeeded()
  }

  /** Applies the events up to the current end of the log, in full batches. */
  async #catchUp(leadership: Claim): Promise<void> {
    const { log, name } = this.#options.source
    const { start, end } = await log.extent(name)
    let from = await this.#loadPosition(start)
    let batch: LogEvent[] = []
    for await (const events of log.read(name, { from, to: end, signal: leadership.signal })) {
      for (const event of events) {
        if (batch.push(event) < BATCH_EVENTS) continue
        from = await this.#apply(batch, from, leadership)
        batch = []
      }
    }
    await this.#apply(batch, from, leadership)
  }

  async #removeOlder({ signal }: Claim): Promise<void> {
    const { name, target, onTrouble } = this.#options
    await pause(this.#context.runtime, REMOVE_OLDER_AFTER_MS, signal)
    if (signal.aborted) return
    const where = `projection ${name}`
    const task = new BackgroundTask(this.#context, { where, action: 'remove older versions', onTrouble })
    try {
      await task.retry(signal, () => target.removeOlder())
    } catch (error) {
      // Do not report an error after the leadership has ended: the next leader removes the older versions.
      if (!signal.aborted) task.failed(error)
    }
  }

  async #follow(leadership: Claim): Promise<void> {
    const { log, name } = this.#options.source
    const { start } = await log.extent(name)
    let from = await this.#loadPosition(start)
    let batches = 0
    const onGap = async (last: EventPlace): Promise<void> => {
      from = await this.#apply([], from, leadership, after(from, last))
    }
    for await (const events of log.read(name, { from, signal: leadership.signal, onGap })) {
      for (let at = 0; at < events.length; at += BATCH_EVENTS) {
        from = await this.#apply(events.slice(at, at + BATCH_EVENTS), from, leadership)
      }
      if (++batches === FOLLOW_BATCHES_MAX) return
    }
  }

  async #loadPosition(start: LogPosition): Promise<LogPosition> {
    const { position } = await this.#options.target.checkpoint(this.#options.version)
    this.#hasCheckpoint = position !== undefined
    return position ?? start
  }

  /** Applies events, and returns the position after them. A batch that is too large for one transaction is halved. */
  async #apply(
    events: readonly LogEvent[],
    from: LogPosition,
    leadership: Claim,
    position = events.reduce(after, from),
  ): Promise<LogPosition> {
    const { target, version, handle } = this.#options
    if (position === from) return from
    const checkpoint = await target.checkpoint(version)
    const isExpected =
      checkpoint.position === undefined
        ? !this.#hasCheckpoint
        : positionToText(checkpoint.position) === positionToText(from)
    if (!isExpected) throw checkpointConflict()
    let handling: LogEvent | undefined
    try {
      const isApplied = await target.apply(version, {
        after: checkpoint,
        position,
        leadership,
        handle: async (access) => {
          let reached = from
          for (const event of events) {
            handling = event
            reached = after(reached, event)
            // The event is decoded again on every attempt of the transaction, because the handler may mutate it.
            const published = await this.#decode(event, reached)
            await this.#inTrace(event, async () => handle(published, access))
          }
          handling = undefined
        },
      })
      if (!isApplied) throw checkpointConflict()
      this.#hasCheckpoint = true
      this.#progressed()
      return position
    } catch (error) {
      // `invalid` means too many changes for one commit, or a row that cannot be stored. The batch is then split in
      // half, until it fits or the offending event is found.
      const isInvalid = hasCode(error, 'invalid')
      if (!isInvalid || events.length <= 1) {
        const event = isInvalid ? events[0] : handling
        throw event === undefined || isTransient(error) ? error : new EventFailure(event, error)
      }
      const half = Math.ceil(events.length / 2)
      return this.#apply(
        events.slice(half),
        await this.#apply(events.slice(0, half), from, leadership),
        leadership,
      )
    }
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

  async #decode({ id, key, timeMs, data }: LogEvent, position: LogPosition): Promise<PublishedEvent<Data>> {
    const cursor = positionToText(position)
    return { id, key, cursor, publishedAtMs: timeMs, data: await this.#options.source.read(data) }
  }
}
