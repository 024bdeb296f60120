import { DureError } from '../../foundation/errors.ts'
import type { SeenState } from '../crdt/causal-context.ts'
import { type Change, Replica } from '../crdt/replica.ts'
import type { Element, MergeableState } from '../crdt/state.ts'

/**
 * The maximum number of concurrent values (siblings) that one node accepts for a key. Each side of a network partition
 * can reach this limit separately.
 */
export const SIBLINGS_MAX = 32
/**
 * The maximum number of version identifiers (dots) in a write's causal context. They are stored permanently with the
 * key's value, so they must be limited. The limit is enough to resolve `SIBLINGS_MAX` concurrent values from each of 32
 * sides of a network partition.
 */
const DOTS_MAX = 32 * SIBLINGS_MAX

/**
 * The maximum length, in characters, of a write's causal context: the list of versions that the write replaces. That
 * list is stored with the key's value, so its size must be bounded. The limit fits thousands of versions.
 */
const CONTEXT_LENGTH_MAX = 65_536

const TYPE = 'multi-value-register'

/**
 * The concurrently written values (siblings) of a key, tracked with dotted version vectors. Each value is identified by
 * a dot: the node that wrote it, and a counter. A causal context lists the dots that a reader has seen.
 */
export class Siblings extends Replica {
  constructor(actor: string, state: MergeableState | undefined) {
    super(TYPE, actor, state)
  }

  /**
   * A write without a causal context. A deletion replaces all values that this replica has seen. A put throws
   * `unsupported` if it would replace another value, which its writer may not have read. An equal value is that of an earlier attempt.
   */
  set(value: Element | null): void {
    if (value !== null && this.#values.some((held) => held.value !== null && held.value !== value)) {
      throw new DureError(
        'unsupported',
        'the key has a value, and this put to a keyspace with siblings does not say what it replaces: get the key, and pass that entry as `replaces` (with dure put or over HTTP, its context)',
      )
    }
    this.put([], value, this.#values)
  }

  /**
   * Removes the values listed in a reader's causal `context`. A listed value that reaches this replica later is dropped
   * too. Throws `invalid` if the context is malformed or too large.
   */
  supersede(context: string): void {
    this.merge({ type: TYPE, seen: seenIn(context), changes: [] })
  }

  /**
   * Adds a value alongside the key's other concurrent values. Throws `invalid` if the key already has `SIBLINGS_MAX` of
   * them.
   */
  add(value: Element | null): void {
    if (this.#values.length >= SIBLINGS_MAX) {
      throw new DureError(
        'invalid',
        `the key has ${this.#values.length} siblings that this write does not replace, and the limit is ${SIBLINGS_MAX}: get the key, merge them, and put with that entry as \`replaces\``,
      )
    }
    this.put([], value, [])
  }

  get #values(): Change[] {
    return [...(this.at([])?.changes ?? [])]
  }
}

export const contextIn = ({ changes }: MergeableState): string =>
  changes.map(([actor, count]) => `${actor}:${count}`).join()

function seenIn(context: string): SeenState {
  if (context.length > CONTEXT_LENGTH_MAX) {
    const found = `has ${context.length} characters, and the limit is ${CONTEXT_LENGTH_MAX}`
    throw new DureError('invalid', `the context in \`replaces\` ${found}: pass the entry that get returned`)
  }
  const seen = new Map<string, number[]>()
  const dots = context === '' ? [] : context.split(',')
  if (dots.length > DOTS_MAX) {
    throw new DureError(
      'invalid',
      `\`replaces\` names ${dots.length} siblings, and the limit is ${DOTS_MAX}: pass the entry that get returned`,
    )
  }
  for (const dot of dots) {
    const [, actor, count] = /^(\d{1,16}\.\w{1,16}):(\d{1,15})$/.exec(dot) ?? []
    if (actor === undefined) {
      throw new DureError('invalid', 'the context in `replaces` is damaged: pass the entry that get returned')
    }
    if (!seen.has(actor)) seen.set(actor, [0])
    seen.get(actor)!.push(Number(count))
  }
  return Object.fromEntries(seen)
}
