import type { HistoryValue } from '../../history/event.ts'
import { type ElementKey, elementKey } from './element-key.ts'

/** The elements that sets may hold, numbered in order of appearance. */
class Universe {
  readonly elements: HistoryValue[] = []
  readonly #numbers = new Map<ElementKey, number>()
  /** Caches each read's result as an array of element ids, because the search compares one result with many sets. */
  readonly #read = new WeakMap<readonly HistoryValue[], Int32Array>()

  numberOf(element: HistoryValue): number {
    const key = elementKey(element)
    let number = this.#numbers.get(key)
    if (number === undefined) this.#numbers.set(key, (number = this.elements.push(element) - 1))
    return number
  }

  numbersOf(elements: readonly HistoryValue[]): Int32Array {
    let numbers = this.#read.get(elements)
    if (numbers === undefined) {
      numbers = Int32Array.from(new Set(elements.map((element) => this.numberOf(element))))
      this.#read.set(elements, numbers)
    }
    return numbers
  }
}

/** An immutable set with one bit per known element, so that copies are small. */
export class ElementSet {
  readonly size: number
  readonly #bits: Uint16Array
  readonly #universe: Universe

  private constructor(universe: Universe, bits: Uint16Array, size: number) {
    this.#universe = universe
    this.#bits = bits
    this.size = size
  }

  static empty(): ElementSet {
    return new ElementSet(new Universe(), new Uint16Array(0), 0)
  }

  with(element: HistoryValue): ElementSet {
    const number = this.#universe.numberOf(element)
    if (this.#has(number)) return this
    const bits = new Uint16Array(Math.max(this.#bits.length, (number >> 4) + 1))
    bits.set(this.#bits)
    bits[number >> 4]! |= 1 << (number & 15)
    return new ElementSet(this.#universe, bits, this.size + 1)
  }

  without(element: HistoryValue): ElementSet {
    const number = this.#universe.numberOf(element)
    if (!this.#has(number)) return this
    const bits = this.#bits.slice()
    bits[number >> 4]! &= ~(1 << (number & 15))
    // Ignore trailing zero words, so that equal sets have equal keys.
    let length = bits.length
    while (length > 0 && bits[length - 1] === 0) length--
    return new ElementSet(this.#universe, bits.subarray(0, length), this.size - 1)
  }

  /** Whether the set holds exactly these elements. */
  isOf(elements: readonly HistoryValue[]): boolean {
    // `elements` may contain duplicates, so it can be longer than the set but not shorter.
    if (elements.length < this.size) return false
    const numbers = this.#universe.numbersOf(elements)
    return numbers.length === this.size && numbers.every((number) => this.#has(number))
  }

  /** A string that is equal for equal sets, provided that they derive from the same empty set. */
  get key(): string {
    const bits = this.#bits
    if (bits.length <= KEY_PART) return String.fromCharCode(...bits)
    let key = ''
    for (let at = 0; at < bits.length; at += KEY_PART)
      key += String.fromCharCode(...bits.subarray(at, at + KEY_PART))
    return key
  }

  elements(): HistoryValue[] {
    return this.#universe.elements.filter((_, number) => this.#has(number))
  }

  #has(number: number): boolean {
    return ((this.#bits[number >> 4] ?? 0) & (1 << (number & 15))) !== 0
  }
}

/**
 * The number of 16-bit words passed to `String.fromCharCode` at once, which is below every JavaScript engine's limit on
 * arguments.
 */
const KEY_PART = 4_096
