import type { HistoryValue } from '../../history/event.ts'
import { valueKey } from '../../history/value/value-key.ts'

/** A map keyed by deep equality. Numbers and strings, the usual keys, are looked up directly. */
export class ValueMap<Item> {
  readonly #byPrimitive = new Map<HistoryValue, Item>()
  readonly #byText = new Map<string, Item>()

  get(value: HistoryValue): Item | undefined {
    return isComposite(value) ? this.#byText.get(valueKey(value)) : this.#byPrimitive.get(value)
  }

  set(value: HistoryValue, item: Item): void {
    if (isComposite(value)) this.#byText.set(valueKey(value), item)
    else this.#byPrimitive.set(value, item)
  }

  *items(): IterableIterator<Item> {
    yield* this.#byPrimitive.values()
    yield* this.#byText.values()
  }
}

/** Numbers the keys of a history consecutively from 0. */
export class KeyNumbers {
  readonly #numbers = new ValueMap<number>()
  readonly values: HistoryValue[] = []

  numberOf(key: HistoryValue): number {
    let number = this.#numbers.get(key)
    if (number === undefined) {
      number = this.values.length
      this.#numbers.set(key, number)
      this.values.push(key)
    }
    return number
  }
}

function isComposite(value: HistoryValue): boolean {
  return typeof value === 'object' && value !== null
}
