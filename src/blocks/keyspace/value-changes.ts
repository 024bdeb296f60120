import type { ValueChange } from '../../ports/key-value/key-value-store.ts'

/** The operations on a counter or a set. Concurrent operations on different nodes are merged. */
export interface ValueChanges {
  /** Adds an integer, which may be negative, to a counter, or an element to a set. */
  add(argument: string | number | boolean): void
  /** Removes an element from a set. If another client adds it concurrently, the add wins. */
  delete(element: string | number | boolean): void
}

/** Records the operations of an `update` function. The node that holds the value applies them. */
export class RecordedChanges implements ValueChanges {
  readonly changes: ValueChange[] = []

  add(argument: string | number | boolean): void {
    this.changes.push(['add', argument])
  }

  delete(element: string | number | boolean): void {
    this.changes.push(['delete', element])
  }
}
