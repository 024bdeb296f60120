import type { NodeId } from '../../../../foundation/ids.ts'

/**
 * Receives an honest node's new and previous saved state whenever it changes. Returns the rule that is
 * violated, if any.
 */
export type SavedInvariants<Saved> = (
  node: NodeId,
  saved: Saved,
  before: Saved | undefined,
) => string | undefined

/** Remembers the first value seen for each name, to detect a later value that differs. */
export class FirstValues {
  readonly #values = new Map<string, string>()

  differs(name: string, value: string): boolean {
    if (!this.#values.has(name)) this.#values.set(name, value)
    return this.#values.get(name) !== value
  }
}
