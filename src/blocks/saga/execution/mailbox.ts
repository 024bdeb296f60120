import type { Message } from '../storage/inbox.ts'
import type { Journal } from '../storage/journal.ts'
import { NEVER, type StepRecord } from '../storage/saga-rows.ts'

/** A message that a step may receive. */
export interface Delivery {
  readonly data: unknown
  readonly sentAtMs: number
  /** The message's position in the order of arrival. */
  readonly position: number
  /** The entry of the inbox, or the name of the step in a losing branch that had received it. */
  readonly source: Message | string
}

/** Puts returned messages before those in the inbox, which arrived later. */
const RETURNED_POSITION = -1e9

/**
 * The messages that a saga has not consumed: those in its inbox, and those that a branch received before it lost its
 * race. The latter stay in the journal, so the write that decides the race returns them all, however large they are.
 */
export class Mailbox {
  readonly #journal: Journal
  readonly #nowMs: () => number
  /** Steps that received a message inside a race, which they have not won yet. */
  readonly #provisional = new Set<string>()

  constructor(journal: Journal, nowMs: () => number) {
    this.#journal = journal
    this.#nowMs = nowMs
    for (const [name, { received }] of journal.steps) if (received !== undefined) this.#provisional.add(name)
    for (const { takenFrom = [] } of journal.steps.values())
      for (const name of takenFrom) this.#provisional.delete(name)
  }

  /** The oldest message with this name, unless it was sent after `untilMs`. */
  next(name: string, untilMs = Number.POSITIVE_INFINITY): Delivery | undefined {
    const found = this.#returned(name) ?? this.#inInbox(name)
    const hasNoTime = typeof found?.source === 'object' && found.source.sentAt === undefined
    return found !== undefined && (hasNoTime || found.sentAtMs <= untilMs) ? found : undefined
  }

  /**
   * The deadline of a wait that begins now. A message that is already there meets it, even if its sender's clock is
   * ahead.
   */
  deadline(name: string, waitMs: number): number {
    const { sentAt = 0 } = this.#journal.inbox.messages.find((each) => each.name === name) ?? {}
    return Math.min(Math.max(Math.ceil(this.#nowMs() + waitMs), sentAt), NEVER)
  }

  /**
   * Stores a step together with the removal of its message. Returns what was stored, or undefined if the messages have
   * changed meanwhile.
   */
  async take(step: string, record: StepRecord, { source }: Delivery): Promise<StepRecord | undefined> {
    if (typeof source === 'string') {
      if (!this.#provisional.delete(source)) return undefined
      await this.#journal.write(step, { ...record, takenFrom: [...(record.takenFrom ?? []), source] })
    } else if (!(await this.#journal.take(step, record, source))) return undefined
    if (record.received !== undefined) this.#provisional.add(step)
    return this.#journal.steps.get(step)
  }

  #returned(name: string): Delivery | undefined {
    const { steps } = this.#journal
    let oldest: Delivery | undefined
    for (const step of this.#provisional) {
      const { received, end, occurredAt, order } = steps.get(step)!
      const hasWon = received!.branches.map(([race, key]) => {
        const decision = steps.get(race)?.end
        return decision && 'result' in decision ? decision.result === key : undefined
      })
      if (hasWon.every((each) => each === true)) this.#provisional.delete(step)
      if (received!.name !== name || !hasWon.includes(false)) continue
      const position = RETURNED_POSITION + order
      if (oldest !== undefined && (oldest.sentAtMs - occurredAt! || oldest.position - position) < 0) continue
      oldest = {
        data: (end as { readonly result?: unknown }).result,
        sentAtMs: occurredAt!,
        position,
        source: step,
      }
    }
    return oldest
  }

  #inInbox(name: string): Delivery | undefined {
    const { messages } = this.#journal.inbox
    const position = messages.findIndex((each) => each.name === name)
    const source = messages[position]
    if (source === undefined) return undefined
    // A message without a time meets every deadline.
    let sentAtMs = Math.min(source.sentAt ?? this.#journal.run.startedAt, this.#nowMs())
    // Correct for clock skew: a message counts as sent no later than the messages that arrived after it. Messages that
    // report the end of a child saga are not used for this, because they may be delivered late.
    for (const later of messages.slice(position + 1)) {
      if (!later.name.startsWith('\0')) sentAtMs = Math.min(sentAtMs, later.sentAt ?? sentAtMs)
    }
    return { data: source.data, sentAtMs, position, source }
  }
}
