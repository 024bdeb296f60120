import type { NodeId } from '../../../foundation/ids.ts'
import type { CoreEffect, CoreEvent, LogCore } from '../../../protocols/core.ts'
import type { Random } from '../../../runtime/random.ts'

/** Spoofs the sender of a message: the receiver sees it as coming from the node `sentAs`. */
export interface SentAs {
  readonly sentAs?: NodeId
}

export interface ForgerOptions<Message> {
  readonly nodes: readonly NodeId[]
  /** The nodes that receive forged messages. */
  readonly honest: readonly NodeId[]
  readonly random: Random
  readonly lies: ByzantineMessages<Message>
}

/** Protocol-specific ways to forge messages. */
export interface ByzantineMessages<Message> {
  /**
   * Signs a message with the Byzantine node's own signature. Any signatures of other nodes in the message stay as they
   * are, because they cannot be forged.
   */
  sign(message: Message): Message
  /**
   * Builds forged messages from a received `message` and a proposed `value`. The forgeries would break the protocol if
   * nodes did not check signatures.
   */
  invent(message: Message, value: string): readonly Message[]
}

const KEPT_MAX = 300
/**
 * Half of all forgeries are based on one of the `LAST` most recently received messages, because forgeries of recent
 * messages do the most harm.
 */
const LAST = 8
/** The percentage of events that trigger a forged message. */
const LIES_IN_100 = 15

/**
 * Wraps a Byzantine node so that it also sends forged messages. A forgery is a replay of a received message, a copy
 * with one mutated field, or an invented follow-up message. Some forgeries carry the node's own signature, and some are
 * sent under another node's id.
 */
export class Forger<Message extends object> implements LogCore<unknown, never> {
  readonly #liar: LogCore<unknown, never>
  readonly #options: ForgerOptions<Message>
  readonly #heard: Message[] = []
  readonly #wanted: string[] = []

  constructor(liar: LogCore<unknown, never>, options: ForgerOptions<Message>) {
    this.#liar = liar
    this.#options = options
  }

  propose(value: string): readonly CoreEffect<unknown, never>[] {
    if (!this.#wanted.includes(value)) this.#wanted.push(value)
    return this.#liar.propose(value)
  }

  step(event: CoreEvent<unknown>): readonly CoreEffect<unknown, never>[] {
    if (event.type === 'received') {
      const { story: _, ...message } = event.message as Message & { readonly story?: unknown }
      if (this.#heard.length === KEPT_MAX) this.#heard.shift()
      this.#heard.push(message as Message)
    }
    return [...this.#liar.step(event), ...this.#lie()]
  }

  #lie(): CoreEffect<unknown, never>[] {
    const { nodes, honest, lies } = this.#options
    if (this.#heard.length === 0 || this.#below(100) >= LIES_IN_100) return []
    const isNew = this.#below(2) === 0
    const heard = this.#pick(isNew ? this.#heard.slice(-LAST) : this.#heard)
    const invented = this.#wanted.length === 0 ? [] : lies.invent(heard, this.#pick(this.#wanted))
    const message = this.#pick([heard, this.#change(heard) as Message, ...invented])
    const signed = this.#below(2) === 0 ? message : lies.sign(message)
    const sentAs = this.#below(2) === 0 ? {} : { sentAs: this.#pick(nodes) }
    return [{ type: 'send', to: this.#pick(honest), message: { ...signed, ...sentAs } }]
  }

  /** Mutates one field. The message stays well formed, and uses only values that clients proposed. */
  #change(message: object): object {
    const copy = structuredClone(message)
    const places = fieldsIn(copy)
    if (places.length === 0) return copy
    const [holder, key] = this.#pick(places)
    const now = holder[key]
    if (Array.isArray(now)) now.splice(this.#below(now.length), 1)
    else if (typeof now === 'number') holder[key] = Math.max(0, now + this.#pick([-1, 1]))
    else holder[key] = this.#another(key)
    return copy
  }

  /** Returns the value of the field `key` in a randomly chosen message that this node has received. */
  #another(key: string): unknown {
    const found = this.#heard.flatMap((message) => fieldsIn(message).filter(([, name]) => name === key))
    const [holder, name] = this.#pick(found)
    return holder[name]
  }

  #pick<Item>(items: readonly Item[]): Item {
    return items[this.#below(items.length)]!
  }

  #below(count: number): number {
    return this.#options.random.integer(0, count - 1)
  }
}

type FieldRef = readonly [holder: Record<string, unknown>, key: string]

/**
 * Lists the fields of a message, including nested ones, that a forgery may mutate. `type` is excluded because it
 * determines the message's shape. The elements of tuples inside a list are excluded too, so a forgery can remove a
 * tuple but not alter it.
 */
function fieldsIn(value: object): FieldRef[] {
  return Object.entries(value).flatMap(([key, inner]): FieldRef[] => {
    if (key === 'type') return []
    const own: FieldRef = [value as Record<string, unknown>, key]
    if (!Array.isArray(inner)) return [own]
    const rows = inner.filter((each) => !Array.isArray(each))
    return [...(inner.length > 0 ? [own] : []), ...rows.flatMap((row) => fieldsIn(row as object))]
  })
}
