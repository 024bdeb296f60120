import type { BackgroundTask } from '../../core/background-task.ts'
import type { BlockContext } from '../../core/block-context.ts'
import { errorText } from '../../core/error-text.ts'
import { HandlerHealth } from '../../core/handler-health.ts'
import { monitorOf, reportTrouble } from '../../core/monitor.ts'
import type { OnTrouble } from '../../core/trouble.ts'
import { whenAborted } from '../../core/when-aborted.ts'
import type { WorkerHealth } from '../../core/worker-health.ts'
import { LogTask } from '../log-task.ts'
import type { TopicContext } from '../topic-context.ts'
import { GROUP_LIMITS } from './group-limits.ts'
import type { Entry } from './lane-entry.ts'
import type { GroupRows } from './storage/group-rows.ts'

type Report = Omit<Parameters<typeof reportTrouble>[2], 'where'>

type Slots = ReadonlyMap<
  number,
  { readonly lanes: ReadonlyMap<string, { readonly entries: readonly Entry[] }> }
>

type Context = BlockContext & Partial<Pick<TopicContext, 'log' | 'groupLimits'>>

type State = Pick<WorkerHealth, 'state' | 'sinceMs' | 'error'>

const READ_EVENT = 'decode an event'

/** `dure.health()` warns of an event that is unhandled for this long. The shipped alert has the same threshold. */
const BEHIND_MS = 600_000

const SEVERITY: Readonly<Record<WorkerHealth['state'], number>> = {
  running: 0,
  degraded: 1,
  retrying: 2,
  failed: 3,
}

/**
 * The health of one member of a consumer group. A member runs several background tasks at once, and `dure.health()`
 * lists it once, in the most serious state of any of them.
 */
export class GroupHealth {
  /** The background task that joins the group and rebalances it. It runs for as long as the member does. */
  readonly membership: BackgroundTask
  readonly handlers: HandlerHealth
  readonly #context: Context
  readonly #rows: GroupRows
  readonly #onTrouble: OnTrouble | undefined
  /**
   * The active background tasks, by the name of their action. Concurrent operations of one kind share a task, so that
   * an outage is logged once.
   */
  readonly #tasks = new Map<string, { readonly task: BackgroundTask; users: number }>()
  readonly #slots: Slots
  readonly #blocked = new Set<Entry>()
  #fatal: State | undefined
  /** Set from the end of the member's lease until it has rejoined, which may take long without any request failing. */
  #disconnected: State | undefined
  #unwatchLease: (() => void) | undefined

  constructor(context: Context, rows: GroupRows, onTrouble?: OnTrouble, slots: Slots = new Map()) {
    this.#slots = slots
    this.#context = context
    this.#rows = rows
    this.#onTrouble = onTrouble
    this.membership = this.acquire('maintain its membership')
    this.handlers = new HandlerHealth(context, { where: rows.where, task: this.membership, onTrouble })
    monitorOf(context).workers.add(this)
  }

  /** Returns the shared background task for an action. Its state counts toward the member's health until `release`. */
  acquire(action: string): BackgroundTask {
    const shared = this.#tasks.get(action) ?? {
      task: new LogTask(this.#context, {
        where: this.#rows.where,
        action,
        onTrouble: this.#onTrouble,
      }),
      users: 0,
    }
    shared.users++
    this.#tasks.set(action, shared)
    return shared.task
  }

  release(action: string): void {
    if (--this.#tasks.get(action)!.users === 0) this.#tasks.delete(action)
  }

  /**
   * Retries an operation until it succeeds or is stopped (see `BackgroundTask.retryUntilStopped`), and reports its
   * failures through the task that all operations of this `action` share.
   */
  async retryUntilStopped<Result>(
    action: string,
    signal: AbortSignal,
    operation: () => Promise<Result>,
  ): Promise<Result | undefined> {
    const task = this.acquire(action)
    try {
      return await task.retryUntilStopped(signal, operation)
    } finally {
      this.release(action)
    }
  }

  /** Records that the member is in its group and has acquired its slots, for as long as this lease lasts. */
  joined(lease: AbortSignal): void {
    this.membership.succeeded()
    if (!lease.aborted) this.#disconnected = undefined
    this.#unwatchLease?.()
    this.#unwatchLease = whenAborted(lease, () => {
      this.#disconnected ??= {
        state: 'retrying',
        sinceMs: Math.round(this.#context.runtime.clock.wallMs()),
        error: `the consumer has lost its membership, and handles no events until it has rejoined: ${errorText(lease.reason)}`,
      }
    })
  }

  report(report: Report): void {
    reportTrouble(this.#context, this.#onTrouble, { ...report, where: this.#rows.where })
  }

  /** Records an event that this program cannot read. The member is `degraded` while it has any, and reports the first. */
  block(entry: Entry, error: unknown): void {
    const isFirst = this.#blocked.size === 0
    this.#blocked.add(entry)
    if (!isFirst) return
    this.acquire(READ_EVENT).degrade(error)
    const { id, key } = entry.event
    const summary = `event ${id} and the later events of its key wait for a program that can read it`
    this.report({ kind: 'stuck', error, summary, fields: { id, key } })
  }

  /** Forgets an event that is done, or has passed to another member. */
  unblock(entry: Entry): void {
    this.handlers.ended(entry.event.id)
    if (this.#blocked.delete(entry) && this.#blocked.size === 0) this.release(READ_EVENT)
  }

  /** Records a fatal error. The member's health stays `failed` until it is closed. */
  fail(error: unknown): void {
    if (this.#fatal !== undefined) return
    const sinceMs = Math.round(this.#context.runtime.clock.wallMs())
    this.#fatal = { state: 'failed', sinceMs, error: errorText(error) }
    this.report({ kind: 'failed', error, summary: 'stopped' })
  }

  get hasFailed(): boolean {
    return this.#fatal !== undefined
  }

  close(): void {
    this.#unwatchLease?.()
    monitorOf(this.#context).workers.delete(this)
  }

  get health(): WorkerHealth {
    const states: State[] = [...this.#tasks.values()].map(({ task }) => task.health)
    if (this.#disconnected !== undefined) states.push(this.#disconnected)
    const worst = states.reduce((left, right) =>
      SEVERITY[right.state] > SEVERITY[left.state] ? right : left,
    )
    const { topic, group } = this.#rows
    return { ...worst, ...this.#fatal, ...this.#lagWarning, kind: 'group', name: `${topic}/${group}` }
  }

  /** Considers only the events that this member has read, so that a health check does not read the log. */
  get #lagWarning(): Pick<WorkerHealth, 'warning'> {
    const stall = this.#context.log?.stallOf?.(this.#rows.topic)
    if (stall !== undefined) return { warning: stall }
    const { keys } = this.#context.groupLimits ?? GROUP_LIMITS
    if (this.#slots.values().reduce((sum, { lanes }) => sum + lanes.size, 0) >= keys)
      return {
        warning: `${keys} keys have unfinished events, so no further events are read until some succeed`,
      }
    const nowMs = this.#context.runtime.clock.wallMs()
    let ageMs = 0
    for (const { lanes } of this.#slots.values())
      for (const { entries } of lanes.values())
        ageMs = Math.max(ageMs, nowMs - (entries[0]?.event.timeMs ?? nowMs))
    if (ageMs < BEHIND_MS) return {}
    return { warning: `an event that was published ${Math.round(ageMs / 1_000)} s ago is not handled yet` }
  }
}
