import type { NodeId } from '../../../foundation/ids.ts'
import type { CoreEffect, CoreEvent, LogCore } from '../../../protocols/core.ts'
import type { Random } from '../../../runtime/random.ts'

/** A message that says it comes from another node. Whoever gets it is told that name. */
export interface SentAs {
  readonly sentAs?: NodeId
}

export interface ForgerOptions<Message> {
  readonly nodes: readonly NodeId[]
  /** Nodes that are told lies. */
  readonly honest: readonly NodeId[]
  readonly random: Random
  readonly lies: ByzantineMessages<Message>
}

/** What a liar knows of its protocol. */
export interface ByzantineMessages<Message> {
  /** The message with the liar's own signature wherever it says something in its own name. Nobody can sign for others. */
  sign(message: Message): Message
  /** Messages that would do harm now if nobody checked signatures, made from one that was heard and a value that others want. */
  invent(message: Message, value: string): readonly Message[]
}

const KEPT_MAX = 300
/** What was heard last does the most harm. */
const LAST = 8
/** So many of a hundred events make it send a lie. */
const LIES_IN_100 = 15

/**
 * Makes a liar worse. What it hears it sends again, later and to others; or it changes a value, a number, a signature or a list in it first, or makes up what would follow from it. It signs some of that
 * itself, and sends some in the name of another node.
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

  /** One thing, somewhere in it. What it says stays well formed, and values are those that clients asked for. */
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

  /** What some other message has under this name. */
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

/** All that can be changed. `type` decides which form a message has, and lists of pairs lose whole pairs. */
function fieldsIn(value: object): FieldRef[] {
  return Object.entries(value).flatMap(([key, inner]): FieldRef[] => {
    if (key === 'type') return []
    const own: FieldRef = [value as Record<string, unknown>, key]
    if (!Array.isArray(inner)) return [own]
    const rows = inner.filter((each) => !Array.isArray(each))
    return [...(inner.length > 0 ? [own] : []), ...rows.flatMap((row) => fieldsIn(row as object))]
  })
}
