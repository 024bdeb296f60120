import { assert } from '../../../foundation/assert.ts'

export interface InflightLimits {
  readonly inflightMessagesMax: number
  readonly inflightBytesMax: number
}

/**
 * The in-flight append messages to one follower, as a window bounded by count and bytes. A ring buffer holds each
 * message's last index and size; an acknowledgement frees all messages up to its index.
 */
export class Inflights {
  readonly #limits: InflightLimits
  readonly #lastIndexes: Float64Array
  readonly #sizesBytes: Float64Array
  #start = 0
  #count = 0
  #bytes = 0

  constructor(limits: InflightLimits) {
    this.#limits = limits
    this.#lastIndexes = new Float64Array(limits.inflightMessagesMax)
    this.#sizesBytes = new Float64Array(limits.inflightMessagesMax)
  }

  /**
   * Whether the window is full, so that no further append may be sent. Only messages already in flight count, so the
   * next message may exceed the byte limit.
   */
  get isFull(): boolean {
    return this.#count === this.#limits.inflightMessagesMax || this.#bytes >= this.#limits.inflightBytesMax
  }

  get sizeBytes(): number {
    return this.#bytes
  }

  add(lastIndex: number, sizeBytes: number): void {
    assert(!this.isFull, 'a message is sent only into a window with room')
    const at = (this.#start + this.#count) % this.#lastIndexes.length
    this.#lastIndexes[at] = lastIndex
    this.#sizesBytes[at] = sizeBytes
    this.#count++
    this.#bytes += sizeBytes
  }

  freeUpTo(index: number): void {
    while (this.#count > 0 && this.#lastIndexes[this.#start]! <= index) {
      this.#bytes -= this.#sizesBytes[this.#start]!
      this.#start = (this.#start + 1) % this.#lastIndexes.length
      this.#count--
    }
  }

  clear(): void {
    this.#start = 0
    this.#count = 0
    this.#bytes = 0
  }
}
