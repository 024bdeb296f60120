import { text, utf8 } from '../../../foundation/bytes.ts'
import type { EventPlace } from '../../../ports/event-log/event-log.ts'
import { dependingOn, type HandlerWrites, lostWritesError } from '../../../ports/key-value/handler-writes.ts'
import type { Comparison, Operation } from '../../../ports/key-value/key-value-store.ts'
import { limits } from '../../../ports/key-value/limits.ts'
import { withoutRepeats } from '../../core/rows/commit-size.ts'
import { StoredEventLog } from '../stored-log/stored-event-log.ts'
import type { TopicContext } from '../topic-context.ts'
import type { FailedEvent } from './storage/failed-events.ts'
import { type GroupRows, SLOTS } from './storage/group-rows.ts'

const EMPTY = utf8('')
const OUTCOMES_PER_COMMIT = limits.commitOperationsMax - SLOTS

/** An event of the log, or a replayed dead letter with its row. */
interface Handled {
  readonly event: EventPlace & { readonly id: string }
  readonly replay?: Comparison | undefined
}

/** The outcome of a finished event that has no done row. It stands only as long as the writes of its handler do. */
export interface Unrecorded {
  readonly writes: HandlerWrites | undefined
  /** What it takes to fail the attempt instead. Set if the handler has written. */
  readonly ifLost?:
    | {
        readonly before: FailedEvent
        /** Set for the last attempt. */
        readonly deadLetter?: (error: unknown) => NewDeadLetter
      }
    | undefined
}

export interface NewDeadLetter {
  readonly put: Operation
  /** Called once it is stored. */
  readonly report: () => void
}

interface Outcome extends Handled, Unrecorded {
  readonly slot: number
  readonly operation: Operation
}

/** An attempt that failed after a blocked event loop had ended the lease, or whose writes a failover has lost. */
export interface KeptFailure {
  readonly error: unknown
  /** The event's attempts before that one. */
  readonly before: FailedEvent
}

/** A slot (virtual partition) that this member has lost, and that no other member has acquired since. */
export interface LostSlot {
  readonly slot: number
  /** Its `used` row, which the next owner rewrites. */
  readonly used: Comparison
  readonly hasOwnerRow: boolean
}

/** The write that marks an event as done. */
export const markDone = (rows: GroupRows, slot: number, { event, replay }: Handled): Operation =>
  replay === undefined
    ? { kind: 'put', key: rows.done(slot, event), value: EMPTY }
    : { kind: 'delete', key: replay.key }

const idOf = ({ key }: Operation, { event, replay }: Handled): string =>
  `${text(key)} ${replay?.version} ${event.id}`

/** The events that a member has finished, but could not record before its lease ended, as happens in an outage of the store. */
export class KeptOutcomes {
  readonly #context: TopicContext
  readonly #rows: GroupRows
  readonly #isRunning: (slot: number) => boolean
  readonly #outcomes = new Map<string, Outcome>()
  readonly #failures = new Map<string, KeptFailure & { readonly slot: number }>()

  /** `isRunning` returns whether a handler of a slot (virtual partition) is running. */
  constructor(context: TopicContext, rows: GroupRows, isRunning: (slot: number) => boolean) {
    this.#context = context
    this.#rows = rows
    this.#isRunning = isRunning
  }

  keep(slot: number, handled: Handled, { writes, ifLost }: Unrecorded): void {
    const operation = markDone(this.#rows, slot, handled)
    this.#outcomes.set(idOf(operation, handled), { ...handled, slot, operation, writes, ifLost })
  }

  /** Returns the outcome of this event, if its handler has returned after the member acquired its slot again. */
  take(slot: number, handled: Handled): Unrecorded | undefined {
    if (this.#outcomes.size === 0) return undefined
    const id = idOf(markDone(this.#rows, slot, handled), handled)
    const outcome = this.#outcomes.get(id)
    this.#outcomes.delete(id)
    if (!outcome?.writes?.isLost) return outcome
    this.#keepLoss(outcome)
    return undefined
  }

  #keepLoss(outcome: Outcome): void {
    if (outcome.ifLost !== undefined)
      this.keepFailure(outcome.slot, outcome, { error: lostWritesError(), before: outcome.ifLost.before })
  }

  /** A failure is not stored, because it needs the slot. It counts if this member acquires the slot again. */
  keepFailure(slot: number, handled: Handled, failure: KeptFailure): void {
    this.#failures.set(idOf(markDone(this.#rows, slot, handled), handled), { ...failure, slot })
  }

  takeFailure(slot: number, handled: Handled): KeptFailure | undefined {
    if (this.#failures.size === 0) return undefined
    const id = idOf(markDone(this.#rows, slot, handled), handled)
    const failure = this.#failures.get(id)
    this.#failures.delete(id)
    return failure
  }

  /** Forgets the outcomes of the slots that other members have taken over. */
  drop(isTaken: (slot: number) => boolean): void {
    for (const kept of [this.#outcomes, this.#failures])
      for (const [id, { slot }] of kept) if (isTaken(slot)) kept.delete(id)
  }

  /**
   * Marks the events of these slots as done. A slot with nothing left to record is released, so that no member waits for it.
   * After a blocked event loop it keeps an empty `used` row, because `CrashGuard` must stop an event that blocks and fails in
   * every attempt. Returns false if there was nothing to write.
   */
  async storeSome(lost: readonly LostSlot[], wasStarved: boolean): Promise<boolean> {
    const pending = [...this.#outcomes].filter(([, { slot }]) => lost.some((each) => each.slot === slot))
    const settled = lost.filter((each) => !each.hasOwnerRow && !this.#isRunning(each.slot))
    if (pending.length === 0 && settled.length === 0) return false
    const lostEvents = await this.#lostEvents(pending.map(([, outcome]) => outcome))
    const failed = pending.filter(([, { event, writes }]) => writes?.isLost && !lostEvents.has(event))
    for (const [id, outcome] of failed) {
      if (!(await this.#fail(outcome, lost))) return true
      this.#outcomes.delete(id)
    }
    do {
      const batch = pending.splice(0, OUTCOMES_PER_COMMIT)
      const intact = batch.filter(([id, { event }]) => !lostEvents.has(event) && this.#outcomes.has(id))
      // This commit may be the one that detects a loss.
      const dependencies = intact.flatMap(([, { writes }]) =>
        writes?.latest ? [dependingOn(lost[0]!.used, writes)] : [],
      )
      const emptied = pending.length === 0 ? settled : []
      const { committed } = await this.#context.store.commit({
        comparisons: [...lost.map(({ used }) => used), ...dependencies],
        operations: [
          // Two replays of one dead letter have the same key.
          ...withoutRepeats(intact.map(([, { operation }]) => operation)),
          ...emptied.map(
            ({ used: { key } }): Operation =>
              wasStarved ? { kind: 'put', key, value: EMPTY } : { kind: 'delete', key },
          ),
        ],
      })
      if (!committed) break
      for (const [id] of batch) this.#outcomes.delete(id)
    } while (pending.length > 0)
    return true
  }

  /** Fails an attempt whose writes were lost. The last is dead-lettered here, because another member may acquire the slot. */
  async #fail(outcome: Outcome, lost: readonly LostSlot[]): Promise<boolean> {
    const letter = outcome.ifLost?.deadLetter?.(lostWritesError())
    if (letter === undefined) {
      this.#keepLoss(outcome)
      return true
    }
    const { committed } = await this.#context.store.commit({
      comparisons: lost.map(({ used }) => used),
      operations: [letter.put, outcome.operation],
    })
    if (committed) letter.report()
    return committed
  }

  /** The outage may have been a failover that lost some events, whose offsets then belong to others. */
  async #lostEvents(outcomes: readonly Handled[]): Promise<ReadonlySet<Handled['event']>> {
    const { log } = this.#context
    if (!(log instanceof StoredEventLog)) return new Set()
    const events = outcomes.flatMap(({ event, replay }) => (replay === undefined ? [event] : []))
    return log.lostAmong(this.#rows.topic, events)
  }
}
