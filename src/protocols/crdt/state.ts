import { described } from '../../foundation/described.ts'
import { DureError } from '../../foundation/errors.ts'
import type { SeenState } from './causal-context.ts'

/** The kinds of values that merge; a state says which it is. */
export type MergeableType =
  | 'counter'
  | 'add-wins-set'
  | 'last-writer-register'
  | 'multi-value-register'
  | 'add-wins-map'

/** What a set can hold, and what a step of a path can be. */
export type Element = string | number | boolean

/** Who made a change, the how manyth of theirs it is, where in the value it applies, and what it puts there. */
export type ChangeState = readonly [actor: string, count: number, path: readonly Element[], value: unknown]

/**
 * All that a replica knows, or what one change adds to that: plain JSON to send or to store. Both are merged in the same way.
 */
export interface MergeableState {
  readonly type: MergeableType
  readonly seen: SeenState
  /** The changes that are in force, in the order of actors and counts. */
  readonly changes: readonly ChangeState[]
}

/** Checks what came from another process before any of it is merged. */
export function checkState(type: MergeableType, state: MergeableState): void {
  if (typeof state !== 'object' || state === null) {
    throw invalid(`found ${described(state)} in place of a state: give what toJSON() or a change returned`)
  }
  if (state.type !== type) {
    throw invalid(`asked to merge a state of type ${described(state.type)} into one of type "${type}"`)
  }
  if (
    !isSeen(state.seen) ||
    !Array.isArray(state.changes) ||
    !state.changes.every((change) => isChange(type, change))
  ) {
    throw invalid(`a state of type "${type}" is damaged: give what toJSON() or a change returned, as it was`)
  }
}

export function isElement(value: unknown): value is Element {
  return typeof value === 'string' || typeof value === 'boolean' || Number.isFinite(value)
}

const isCount = (value: unknown): boolean => Number.isSafeInteger(value) && (value as number) >= 0

const isSeen = (seen: unknown): boolean =>
  typeof seen === 'object' &&
  seen !== null &&
  Object.values(seen).every((counts) => Array.isArray(counts) && counts.every(isCount))

const isChange = (type: MergeableType, change: unknown): boolean =>
  Array.isArray(change) &&
  change.length === 4 &&
  typeof change[0] === 'string' &&
  isCount(change[1]) &&
  Array.isArray(change[2]) &&
  change[2].every(isElement) &&
  isValueOf(type, change[2], change[3])

/** What a change of this type puts at a place. */
function isValueOf(type: unknown, path: readonly Element[], value: unknown): boolean {
  switch (type) {
    case 'counter':
      return path.length === 0 && Number.isSafeInteger(value)
    case 'add-wins-set':
      return path.length === 1 && value === true
    case 'last-writer-register':
      return path.length === 0 && Array.isArray(value) && value.length === 2 && Number.isFinite(value[1])
    case 'multi-value-register':
      return path.length === 0 && value !== undefined
    case 'add-wins-map':
      return typeof path[1] === 'string' && isValueOf(path[0], path.slice(2), value)
    default:
      return false
  }
}

const invalid = (message: string): DureError => new DureError('invalid', message)
