import type { Inbox, Message } from '../storage/inbox.ts'
import type { Journal } from '../storage/journal.ts'
import { putReply, replyKey } from '../storage/replies.ts'
import { NEVER, type StepRecord } from '../storage/saga-rows.ts'
import { withMessageFrom } from '../storage/step-transitions.ts'

/** A message that a step may receive. */
export interface Delivery {
  readonly name: string
  readonly data: unknown
  readonly replyTo: string | undefined
  readonly sentAtMs: number
  /** The message's position in the order of arrival. */
  readonly position: number
  /**
   * Where the message is stored. Normally this is an entry of the saga's inbox. If a losing `steps.race` branch had
   * already received the message, it is the name of the step that received it.
   */
  readonly source: Message | string
}

/**
 * The base sort position of messages that a losing branch of `steps.race` has given back. It is negative so that they
 * sort before the messages in the inbox, which arrived later.
 */
const RETURNED_POSITION = -1e9
/** A message that was not taken is offered again after a quarter of its age, but not sooner than this. */
const REOFFER_MS_MIN = 60_000

type Entry = Delivery & { readonly source: Message }

/** Decides whether a step wants to see a message that a schema has refused before. */
type Reconsiders = (message: Message) => boolean

/**
 * The messages that a saga can still receive: those in its inbox, and those that a `steps.race` branch received before
 * it lost. A losing branch's messages are read from its step records in the journal. Copying them back to the inbox
 * could make the commit that decides the race too large.
 */
export class Mailbox {
  readonly #journal: Journal
  readonly #nowMs: () => number
  /** The names of the steps that received a message in a branch of `steps.race` that has not won (yet). */
  readonly #provisional = new Set<string>()
  #index: { readonly inbox: Inbox; readonly byName: ReadonlyMap<string, readonly Entry[]> } | undefined
  /** When to offer the messages that this run has refused to another worker's schema. */
  reofferAtMs: number = NEVER
  /** The questions that message loops have taken: the row for each reply, by the name of the step that stores it. */
  readonly questions = new Map<string, string>()

  constructor(journal: Journal, nowMs: () => number) {
    this.#journal = journal
    this.#nowMs = nowMs
    for (const [name, { received }] of journal.steps) if (received !== undefined) this.#provisional.add(name)
    for (const { takenFrom = [] } of journal.steps.values())
      for (const name of takenFrom) this.#provisional.delete(name)
  }

  /** The oldest message with one of these names, unless it was sent after `untilMs`. */
  next(
    names: readonly string[],
    untilMs = Number.POSITIVE_INFINITY,
    reconsiders?: Reconsiders,
  ): Delivery | undefined {
    let found: Delivery | undefined
    for (const name of names) {
      const each = this.#returned(name) ?? this.#inInbox(name, reconsiders)
      if (each !== undefined && (found === undefined || isOlder(each, found))) found = each
    }
    const hasNoTime = typeof found?.source === 'object' && found.source.sentAt === undefined
    return found !== undefined && (hasNoTime || found.sentAtMs <= untilMs) ? found : undefined
  }

  /**
   * Returns the deadline of a `receive` that starts now. If a matching message is already in the inbox, the deadline is
   * at least that message's send time, so the message is accepted even if its sender's clock is ahead.
   */
  deadline(names: readonly string[], waitMs: number): number {
    const { sentAt = 0 } =
      this.#journal.inbox.messages.find((each) => names.includes(each.name) && !each.isRefused) ?? {}
    return Math.min(Math.max(Math.ceil(this.#nowMs() + waitMs), sentAt), NEVER)
  }

  /**
   * Stores the record of a receiving step, and consumes its message in the same commit. Returns the stored record, or
   * undefined if the available messages have changed meanwhile. A record without an end refuses the message, and that
   * commit tells the caller of `run.ask`.
   */
  async take(
    step: string,
    record: StepRecord,
    { source, replyTo }: Delivery,
  ): Promise<StepRecord | undefined> {
    const { saga, id } = this.#journal.claimed
    const isRefusal = record.end === undefined && replyTo !== undefined
    const more = isRefusal ? [putReply(replyKey(saga, id, replyTo), { refusal: record.error! })] : []
    if (typeof source === 'string') {
      if (!this.#provisional.delete(source)) return undefined
      await this.#journal.write(step, withMessageFrom(record, source), more)
    } else if (!(await this.#journal.take(step, record, source, more))) return undefined
    if (record.received !== undefined) this.#provisional.add(step)
    return this.#journal.steps.get(step)
  }

  refused({ sentAtMs }: Delivery): void {
    this.reofferAtMs = Math.min(this.reofferAtMs, this.nextOfferMs(sentAtMs))
  }

  /** When to offer a message that this code has not taken to the workers again, whose code may be newer by then. */
  nextOfferMs(sentAtMs: number): number {
    const nowMs = this.#nowMs()
    return nowMs + Math.max(REOFFER_MS_MIN, (nowMs - sentAtMs) / 4)
  }

  /** The application's messages that no step has taken or refused, the oldest first. */
  get waiting(): readonly Message[] {
    return this.#journal.inbox.messages.filter(({ name, isRefused }) => !isRefused && !name.startsWith('\0'))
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
        name,
        replyTo: received!.replyTo,
        data: (end as { readonly result?: unknown }).result,
        sentAtMs: occurredAt!,
        position,
        source: step,
      }
    }
    return oldest
  }

  #inInbox(name: string, reconsiders: Reconsiders | undefined): Delivery | undefined {
    const { inbox, run } = this.#journal
    if (this.#index?.inbox !== inbox) this.#index = { inbox, byName: indexOf(inbox, run.startedAt) }
    const found = this.#index.byName
      .get(name)
      ?.find(({ source }) => !source.isRefused || reconsiders?.(source))
    return found && { ...found, sentAtMs: Math.min(found.sentAtMs, this.#nowMs()) }
  }
}

/** The inbox has the order of arrival. A message that was given back has left it, so only its time shows its place. */
function isOlder(left: Delivery, right: Delivery): boolean {
  const areInInbox = typeof left.source === 'object' && typeof right.source === 'object'
  return ((areInInbox ? 0 : left.sentAtMs - right.sentAtMs) || left.position - right.position) < 0
}

/** Groups the messages by name, the oldest first. */
function indexOf({ messages }: Inbox, startedAt: number): Map<string, Entry[]> {
  const byName = new Map<string, Entry[]>()
  let laterMs = Number.POSITIVE_INFINITY
  for (let position = messages.length - 1; position >= 0; position--) {
    const source = messages[position]!
    const { name, data, sentAt, replyTo } = source
    // A message that was stored without a send time counts as sent when the saga started, so it is never too late. The
    // time is capped at that of any message that arrived later, which corrects for clock skew.
    const sentAtMs = Math.min(sentAt ?? startedAt, laterMs)
    // Internal messages, such as the end of a child saga, can arrive long after their send time.
    if (!name.startsWith('\0')) laterMs = Math.min(laterMs, sentAt ?? laterMs)
    if (!byName.has(name)) byName.set(name, [])
    byName.get(name)!.push({ name, data, replyTo, sentAtMs, position, source })
  }
  for (const entries of byName.values()) entries.reverse()
  return byName
}
