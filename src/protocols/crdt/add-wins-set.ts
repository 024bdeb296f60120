import { checkedElement } from './elements.ts'
import { Mergeable, type View } from './mergeable.ts'
import type { Element, MergeableState } from './state.ts'

/**
 * An add-wins (observed-remove) set. If one replica adds an element while another deletes it, the element stays.
 *
 * ```ts
 * const cart = new AddWinsSet<string>('phone')
 * cart.add('apples')
 * cart.delete('apples')
 * ```
 */
export class AddWinsSet<Item extends Element = Element> extends Mergeable {
  /** `actor` is the unique name of this replica. */
  constructor(actor: string, state?: MergeableState)
  /** @internal */
  constructor(view: View)
  constructor(actor: string | View, state?: MergeableState) {
    super('add-wins-set', actor, state)
  }

  get size(): number {
    return this.view.replica.at(this.view.path)?.below.size ?? 0
  }

  has(item: Item): boolean {
    return this.view.replica.at(this.#pathOf(item)) !== undefined
  }

  /** The elements, in the order in which this replica learned of them. */
  values(): Item[] {
    return [...(this.view.replica.at(this.view.path)?.below.keys() ?? [])] as Item[]
  }

  /** Adds an element. Returns a delta for other replicas to merge. */
  add(item: Item): MergeableState {
    const path = this.#pathOf(checkedElement(item))
    return this.view.replica.put(path, true, this.view.replica.at(path)?.changes ?? [])
  }

  /** Deletes an element. Returns a delta for other replicas to merge. A concurrent add on another replica wins. */
  delete(item: Item): MergeableState {
    return this.view.replica.delete(this.view.replica.at(this.#pathOf(item))?.changes ?? [])
  }

  #pathOf(item: Item): readonly Element[] {
    return [...this.view.path, item]
  }
}
