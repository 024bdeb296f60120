import { DureError } from '../../foundation/errors.ts'
import { described } from '../../foundation/text/described.ts'
import type { SeenState } from './causal-context.ts'

/** The CRDT types. Each state records its type. */
export type MergeableType =
  'counter' | 'add-wins-set' | 'last-writer-register' | 'multi-value-register' | 'add-wins-map'

/** A set element, or one step of a path. */
export type Element = string | number | boolean

/** A serialized change: its actor, the actor's sequence number, its path, and the value it puts there. */
export type ChangeState = readonly [actor: string, count: number, path: readonly Element[], value: unknown]

/**
 * A replica's full state or the delta of one change, as plain JSON to send or store. Both are merged in the same way.
 */
export interface MergeableState {
  readonly type: MergeableType
  readonly seen: SeenState
  /** The changes that have not been replaced or deleted, sorted by actor and sequence number. */
  readonly changes: readonly ChangeState[]
}

/** Validates a state from another process before any of it is merged. */
export function checkState(type: MergeableType, state: MergeableState): void {
  if (typeof state !== 'object' || state === null) {
    throw invalid(`a state must be a value returned by toJSON() or by a change; got ${described(state)}`)
  }
  if (state.type !== type) {
    throw invalid(`cannot merge a state of type ${described(state.type)} into one of type "${type}"`)
  }
  if (
    !isSeen(state.seen) ||
    !Array.isArray(state.changes) ||
    !state.changes.every((change) => isChange(type, change))
  ) {
    throw invalid(
      `a state of type "${type}" is damaged: pass the unmodified value returned by toJSON() or by a change`,
    )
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

/** Whether the path and value are valid for a change of this type. */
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
