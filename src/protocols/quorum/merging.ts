import { text, utf8 } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import { described, describedType } from '../../foundation/text/described.ts'
import { AddWinsSet } from '../crdt/add-wins-set.ts'
import { Counter } from '../crdt/counter.ts'
import type { Element, MergeableState } from '../crdt/state.ts'
import { contextIn, Siblings } from './siblings.ts'

/** The CRDT types of a keyspace. `siblings` keeps all concurrently written values. */
export type MergingType = 'counter' | 'set' | 'siblings'

/**
 * One operation on a CRDT value, with its argument. For the `siblings` type, a written value is passed as base64, and
 * null means a deletion.
 */
export type ValueChange = readonly [
  method: 'add' | 'delete' | 'set' | 'supersede' | 'beside',
  argument: Element | null,
]

/** A value's state as a replica stores it: the JSON form of `dure/crdt`. */
type StateBytes = Uint8Array

/**
 * The CRDT writer (actor) name to use when only merging or reading states. It need not be unique, because nothing is
 * written under it.
 */
const MERGING = 'merging'

const parse = (state: StateBytes | undefined): MergeableState | undefined =>
  state && (JSON.parse(text(state)) as MergeableState)

const openers = {
  counter: (actor: string, state?: StateBytes) => new Counter(actor, parse(state)),
  set: (actor: string, state?: StateBytes) => new AddWinsSet(actor, parse(state)),
  siblings: (actor: string, state?: StateBytes) => new Siblings(actor, parse(state)),
} as const

const encode = (value: object): StateBytes => utf8(JSON.stringify(value))

export function mergeStates(type: MergingType, left: StateBytes, right: StateBytes): StateBytes {
  const merged = openers[type](MERGING, left)
  merged.merge(parse(right)!)
  return encode(merged)
}

/** Applies changes to a CRDT state under the writer name `actor`. Concurrent changes must never use the same name. */
export function changeState(
  type: MergingType,
  actor: string,
  state: StateBytes | undefined,
  changes: readonly ValueChange[],
): StateBytes {
  if (type === 'counter') {
    const counter = openers.counter(actor, state)
    for (const [method, argument] of changes) {
      if (method !== 'add') throw unknownChange(type, method)
      counter.add(argument as number)
    }
    return encode(counter)
  }
  if (type === 'set') {
    const set = openers.set(actor, state)
    for (const [method, argument] of changes) {
      if (method !== 'add' && method !== 'delete') throw unknownChange(type, method)
      set[method](argument as Element)
    }
    return encode(set)
  }
  const register = openers.siblings(actor, state)
  for (const [method, argument] of changes) {
    if (method === 'set') register.set(argument)
    else if (method === 'supersede') register.supersede(String(argument))
    else if (method === 'beside') register.add(argument)
    else throw unknownChange(type, method)
  }
  return encode(register)
}

/**
 * Returns the values that a reader of this CRDT state sees: one, several concurrently written ones (siblings), or none.
 */
export function valuesOf(type: MergingType, state: StateBytes): readonly Uint8Array[] {
  if (type === 'counter') return [utf8(`${openers.counter(MERGING, state).value}`)]
  if (type === 'set') return [utf8(JSON.stringify(openers.set(MERGING, state).values()))]
  const written = new Set(parse(state)!.changes.map(([, , , value]) => value as string | null))
  return [...written].flatMap((value) =>
    value === null ? [] : [new Uint8Array(Buffer.from(value, 'base64'))],
  )
}

/**
 * Returns the state's causal context: the version identifiers (dots) of all its concurrent values. A later write passes
 * this context to replace those values.
 */
export const dotsOf = (state: StateBytes | undefined): Uint8Array =>
  utf8(state === undefined ? '' : contextIn(parse(state)!))

/** Parses the changes that a client sent. Throws `invalid` unless `json` is an array of `[method, argument]` pairs. */
export function parseChanges(json: string): readonly ValueChange[] {
  try {
    const found = JSON.parse(json) as readonly ValueChange[]
    if (Array.isArray(found) && found.every((change) => Array.isArray(change) && change.length === 2))
      return found
  } catch {
    // Invalid JSON is reported by the error below.
  }
  throw new DureError('invalid', `changes must be a JSON array of changes; got ${describedType(json)}`)
}

const unknownChange = (type: MergingType, method: unknown): DureError =>
  new DureError('invalid', `a ${type} has no ${described(method)}: ${advice[type]}`)

const advice: Readonly<Record<MergingType, string>> = {
  counter: 'use add',
  set: 'use add or delete',
  siblings: 'put a value, or delete the key',
}
