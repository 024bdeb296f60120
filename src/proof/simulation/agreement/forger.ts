import type { NodeId } from '../../../foundation/ids.ts'
import type { CoreEffect, CoreEvent, LogCore } from '../../../protocols/core.ts'
import type { Random } from '../../../runtime/random.ts'

/** A message with a forged sender, which the receiver sees as its source. */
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
   * Signs the parts of a message that the Byzantine node states in its own name. It cannot sign for other
   * nodes.
   */
  sign(message: Message): Message
  /**
   * Invents messages that would cause harm if signatures were not checked, from a received message and a
   * proposed value.
   */
  invent(message: Message, value: string): readonly Message[]
}

const KEPT_MAX = 300
/**
 * The number of received messages that count as recent. Half of all forgeries are based on a recent message, because
 * those do the most harm.
 */
const LAST = 8
/** The percentage of events that trigger a forged message. */
const LIES_IN_100 = 15

/**
 * Adds forgery to a Byzantine node. It replays received messages later and to other nodes, mutates a value,
 * number, signature or list in them, or invents follow-up messages. It signs some of these itself, and sends
 * some under another node's id.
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

  /** The value of this field in another received message. */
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
