import type { HistoryValue } from '../../history/event.ts'
import { equalValues } from '../../history/value/equal-values.ts'
import { type ElementKey, elementKey } from './element-key.ts'

/**
 * An immutable append-only list, stored as a reference to its prefix plus its last element, so appending copies
 * nothing. Lists are interned: equal lists derived from the same root list are the same object.
 */
export class GrownList {
  readonly length: number
  /** An id that is unique among the lists that grew from the same root. */
  readonly number: number
  readonly #before: GrownList | undefined
  readonly #last: HistoryValue
  readonly #lists: { count: number }
  #longer: Map<ElementKey, GrownList> | undefined

  private constructor(before: GrownList | undefined, last: HistoryValue) {
    this.#before = before
    this.#last = last
    this.#lists = before === undefined ? { count: 0 } : before.#lists
    this.length = before === undefined ? 0 : before.length + 1
    this.number = this.#lists.count++
  }

  static of(elements: readonly HistoryValue[]): GrownList {
    let list = new GrownList(undefined, null)
    for (const element of elements) list = list.with(element)
    return list
  }

  with(element: HistoryValue): GrownList {
    const key = elementKey(element)
    this.#longer ??= new Map()
    let list = this.#longer.get(key)
    if (list === undefined) this.#longer.set(key, (list = new GrownList(this, element)))
    return list
  }

  /** Whether this list is a prefix of `whole`. The elements before `from` are already known to match. */
  begins(whole: readonly HistoryValue[], from = 0): boolean {
    if (this.length > whole.length) return false
    for (let list: GrownList = this; list.length > from; list = list.#before!)
      if (!equalValues(list.#last, whole[list.length - 1]!)) return false
    return true
  }

  elements(): HistoryValue[] {
    const elements: HistoryValue[] = new Array(this.length)
    for (let list: GrownList = this; list.length > 0; list = list.#before!)
      elements[list.length - 1] = list.#last
    return elements
  }
}
