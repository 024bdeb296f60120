import { utf8 } from '../../../foundation/bytes.ts'
import type { EventPlace, LogPosition } from '../../../ports/event-log/event-log.ts'
import { isAtLeast, positionToText } from '../../../ports/event-log/position.ts'
import type { Operation } from '../../../ports/key-value/key-value-store.ts'
import { limits } from '../../../ports/key-value/limits.ts'
import type { Timer } from '../../../runtime/runtime.ts'
import type { BackgroundTask } from '../../core/background-task.ts'
import { type BlockContext, pause } from '../../core/block-context.ts'
import { hasCode, isTransient } from '../../core/classify-error.ts'
import type { ConcurrencyLimit } from './concurrency-limit.ts'
import type { GroupHealth } from './group-health.ts'
import type { Slot } from './slot.ts'
import { type Checkpoint, encodeCheckpoint } from './storage/checkpoint.ts'
import type { GroupRows } from './storage/group-rows.ts'
import { putMarks } from './storage/stored-marks.ts'

/**
 * The interval between periodic offset commits. These store the progress that triggers no immediate commit:
 * checkpoints, and offsets that advanced only past the events of other slots (virtual partitions).
 */
const COMMIT_INTERVAL_MS = 1_000
/**
 * A member without unfinished events divides this interval by the number of its slots. It only passes the events of
 * other members, which cannot cause a redelivery, and a large group then commits no more often than one of four members.
 */
const IDLE_SLOT_INTERVAL_MS = 4 * COMMIT_INTERVAL_MS
/** Checkpoints list every failing key, so the interval grows with their number, which bounds the bytes written per second. */
const FAILING_KEYS_PER_INTERVAL = 1_000
/** The number of finished events in one slot after which its checkpoint is written without waiting for the interval. */
const CHECKPOINT_EVENTS = 500
const STORE = 'store its position'

/** The progress that one offset commit stores for a slot (virtual partition). */
interface SlotUpdate {
  readonly slot: Slot
  readonly done: LogPosition
  readonly checkpoint: Checkpoint | undefined
  readonly dropsCheckpoint: boolean
  readonly finishedCount: number
  readonly passedRows: readonly EventPlace[]
}

/**
 * Commits a member's offsets, which are stored per slot (virtual partition). One commit is in flight at a time, and
 * covers all slots that have advanced.
 */
export class OffsetCommitter {
  readonly #context: BlockContext
  readonly #rows: GroupRows
  readonly #slots: ReadonlyMap<number, Slot>
  readonly #health: GroupHealth
  readonly #limit: ConcurrencyLimit
  #flushes: (() => void)[] = []
  #isStoring = false
  #isSweeping = false
  #isChanged = false
  #isCheckpointDue = false
  #isClosed = false
  #interval: { readonly timer: Timer; readonly delayMs: number } | undefined

  constructor(
    context: BlockContext,
    rows: GroupRows,
    slots: ReadonlyMap<number, Slot>,
    health: GroupHealth,
    limit: ConcurrencyLimit,
  ) {
    this.#context = context
    this.#rows = rows
    this.#slots = slots
    this.#health = health
    this.#limit = limit
  }

  /** Called when an event is done. Starts an offset commit at once. */
  eventFinished(): void {
    this.advanced()
    this.#start()
  }

  /**
   * Called when reading the log has made progress. Schedules a periodic offset commit, unless one is scheduled already.
   */
  advanced(): void {
    if (this.#isClosed) return
    const delayMs = this.#intervalMs
    if (this.#interval !== undefined && this.#interval.delayMs <= delayMs) return
    this.#interval?.timer.cancel()
    const timer = this.#context.runtime.timer(delayMs, () => {
      this.#interval = undefined
      this.#isCheckpointDue = true
      this.#start()
      if (!this.#isSweeping) void this.#sweep()
    })
    this.#interval = { timer, delayMs }
  }

  /**
   * Commits the current offsets. After a permanent error it resolves without committing, so the member that takes over
   * will handle some events again.
   */
  flush(): Promise<void> {
    return new Promise((resolve) => {
      this.#flushes.push(resolve)
      this.#isCheckpointDue = true
      this.#start()
    })
  }

  /**
   * Fences off all running attempts in a slot (virtual partition) by rewriting its owner row. If that fails
   * permanently, the slot is released, which fences them off too.
   */
  async renewOwner(slot: Slot): Promise<void> {
    const { owner } = slot.owned
    slot.isRenewalDue = true
    await this.flush()
    if (slot.owned.owner === owner) slot.lose()
  }

  close(): void {
    this.#isClosed = true
    this.#interval?.timer.cancel()
  }

  get #intervalMs(): number {
    let failing = 0
    let isBusy = false
    for (const { lanes, failures } of this.#slots.values()) {
      failing += failures.size
      isBusy ||= lanes.size > 0
    }
    if (isBusy) return COMMIT_INTERVAL_MS * Math.max(1, Math.floor(failing / FAILING_KEYS_PER_INTERVAL))
    return Math.max(COMMIT_INTERVAL_MS, Math.ceil(IDLE_SLOT_INTERVAL_MS / Math.max(1, this.#slots.size)))
  }

  #start(): void {
    this.#isChanged = true
    if (!this.#isStoring) void this.#store()
  }

  async #store(): Promise<void> {
    this.#isStoring = true
    const task = this.#health.acquire(STORE)
    while (this.#isChanged) {
      const delayMs = await this.#limit.run(() => this.#storeOnce(task))
      if (delayMs > 0) await pause(this.#context.runtime, delayMs)
    }
    this.#health.release(STORE)
    this.#isStoring = false
  }

  /** Makes one offset commit. Returns the delay before the next, which is 0 unless this one failed. */
  async #storeOnce(task: BackgroundTask): Promise<number> {
    const flushes = this.#flushes.splice(0)
    const isCheckpointDue = this.#isCheckpointDue
    this.#isChanged = this.#isCheckpointDue = false
    const updates = [...this.#slots.values()].flatMap((slot) => updateOf(slot, isCheckpointDue) ?? [])
    try {
      if (updates.length === 0) return 0
      if (!(await this.#commit(updates))) this.#repeat(flushes.splice(0), isCheckpointDue)
      task.succeeded()
      return 0
    } catch (error) {
      if (hasCode(error, 'closed')) return 0
      this.#repeat(isTransient(error) ? flushes.splice(0) : [], isCheckpointDue)
      return task.failed(error)
    } finally {
      for (const resolve of flushes) resolve()
    }
  }

  #repeat(flushes: readonly (() => void)[], isCheckpointDue: boolean): void {
    this.#flushes.push(...flushes)
    this.#isCheckpointDue ||= isCheckpointDue
    this.#isChanged = true
  }

  async #commit(updates: readonly SlotUpdate[]): Promise<boolean> {
    // The commit is conditional on each slot's ownership, and on the version of its offsets row, so that an earlier,
    // delayed commit cannot move the offsets backward.
    const comparisons = updates.flatMap(({ slot }) => [slot.owned.owner, slot.row])
    const operations: Operation[] = []
    const renewals = updates.map(({ slot, done, checkpoint, dropsCheckpoint }) => {
      const { slot: number } = slot.owned
      operations.push({ kind: 'put', key: this.#rows.position(number), value: utf8(positionToText(done)) })
      if (checkpoint !== undefined)
        operations.push({
          kind: 'put',
          key: this.#rows.checkpoint(number),
          value: encodeCheckpoint(checkpoint),
        })
      else if (dropsCheckpoint) operations.push({ kind: 'delete', key: this.#rows.checkpoint(number) })
      // Before the offset passes an event whose `tx.confirm` has an unknown outcome, fence off that commit by rewriting
      // the slot's owner row. Passing the event deletes its done marker, so nothing else would stop the delayed commit
      // from confirming the event a second time.
      const renews = slot.isRenewalDue || slot.hasInDoubtBefore(done)
      if (renews) operations.push(slot.owned.renewal)
      return renews
    })
    const marks = [...new Set(updates.map(({ slot }) => slot.marks))].flat()
    if (marks.length > 0) operations.push(putMarks(this.#rows, updates[0]!.slot.owned.slot, marks))
    const deleted = updates.map(({ slot, passedRows }) => {
      const events = passedRows.slice(0, limits.commitOperationsMax - operations.length)
      for (const event of events)
        operations.push({ kind: 'delete', key: this.#rows.done(slot.owned.slot, event) })
      if (events.length < passedRows.length) this.#isChanged = true
      return events
    })
    const result = await this.#context.store.commit({ comparisons, operations })
    if (!result.committed) {
      for (const [i, { slot }] of updates.entries()) {
        const [owner, version] = result.found.slice(2 * i)
        if (owner !== slot.owned.owner.version) slot.lose()
        else slot.row = { ...slot.row, version: version! }
      }
      return false
    }
    const { version } = result
    for (const [i, { slot, done, checkpoint, dropsCheckpoint, finishedCount }] of updates.entries()) {
      const hasMoved = !isAtLeast(slot.stored, done)
      slot.stored = done
      slot.row = { ...slot.row, version }
      slot.finished.splice(0, finishedCount)
      if (checkpoint !== undefined || dropsCheckpoint) slot.checkpointed = checkpoint?.next
      if (renewals[i]) {
        slot.owned.owner = { ...slot.owned.owner, version }
        slot.isRenewalDue = false
        slot.clearInDoubtBefore(done)
      }
      slot.doneRows.deleted(deleted[i]!)
      if (slot.doneRows.hasUnlistedBefore(done) || (hasMoved && slot.failures.passedBy(done).length > 0))
        this.advanced()
    }
    return true
  }

  /**
   * Deletes obsolete done markers (rows that mark one event as done) below the committed offsets. This sweep scans the
   * store for the markers that are not tracked in memory; offset commits delete the others. It also deletes the rows
   * of failed events that the offsets have passed.
   */
  async #sweep(): Promise<void> {
    this.#isSweeping = true
    const { store } = this.#context
    for (const slot of [...this.#slots.values()]) {
      const { doneRows, stored, owned, signal } = slot
      let isSwept: boolean | undefined = true
      while (isSwept && !this.#isClosed && doneRows.hasUnlistedBefore(stored)) {
        isSwept = await this.#health.retryUntilStopped('delete done rows', signal, () =>
          doneRows.sweep(store, this.#rows, { slot: owned.slot, owner: owned.owner, stored }),
        )
      }
      if (isSwept !== undefined && doneRows.hasUnlistedBefore(slot.stored)) this.advanced()
      for (const event of slot.failures.passedBy(stored)) {
        const remove = (): Promise<unknown> => store.delete(this.#rows.failed(event))
        if (!this.#isClosed) await this.#health.retryUntilStopped('delete attempt counts', signal, remove)
        slot.failures.delete(event)
      }
    }
    this.#isSweeping = false
  }
}

/** Computes what the next offset commit must store for a slot. Returns undefined if the store is up to date. */
function updateOf(slot: Slot, isCheckpointDue: boolean): SlotUpdate | undefined {
  const { done, next, checkpointed } = slot
  const finishedCount = slot.finished.length
  const isBehind = !isAtLeast(done, next)
  const hasProgress = finishedCount > 0 || !isAtLeast(checkpointed ?? slot.stored, next)
  const writesCheckpoint = isBehind && hasProgress && (isCheckpointDue || finishedCount >= CHECKPOINT_EVENTS)
  const dropsCheckpoint = checkpointed !== undefined && isAtLeast(done, checkpointed)
  const passedRows = slot.doneRows.listedBefore(done)
  const changesRows = writesCheckpoint || dropsCheckpoint || passedRows.length > 0 || slot.isRenewalDue
  if (!changesRows && isAtLeast(slot.stored, done)) return undefined
  return {
    slot,
    done,
    dropsCheckpoint,
    passedRows,
    checkpoint: writesCheckpoint ? slot.checkpoint : undefined,
    finishedCount: writesCheckpoint || !isBehind ? finishedCount : 0,
  }
}
