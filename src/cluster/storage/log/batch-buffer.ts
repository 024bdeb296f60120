import { BATCH_HEADER_BYTES } from './batch.ts'
import { SECTOR_BYTES } from './segment.ts'

/** The offset of a batch's body in its buffer, which leaves room for a segment header and the batch header. */
export const BODY_AT = SECTOR_BYTES + BATCH_HEADER_BYTES

/**
 * Holds one batch of log records in its on-disk layout, so that a single write can store it. The buffer grows and is
 * reused. The log has two, and fills one while the other is being written.
 */
export class BatchBuffer {
  #bytes: Uint8Array
  #view: DataView
  #length = BODY_AT

  constructor(capacityBytes = 64 << 10) {
    this.#bytes = new Uint8Array(capacityBytes)
    this.#view = new DataView(this.#bytes.buffer)
  }

  get bytes(): Uint8Array {
    return this.#bytes
  }

  get view(): DataView {
    return this.#view
  }

  get bodyBytes(): number {
    return this.#length - BODY_AT
  }

  /** Empties the buffer, and releases the extra memory of an unusually large batch. */
  clear(keepBytesMax: number): void {
    this.#length = BODY_AT
    if (this.#bytes.length > keepBytesMax) {
      this.#bytes = new Uint8Array(keepBytesMax)
      this.#view = new DataView(this.#bytes.buffer)
    }
  }

  /** Makes room for this many more bytes. The write methods below do not check the capacity. */
  reserve(bytes: number): void {
    const needed = this.#length + bytes
    if (needed <= this.#bytes.length) return
    const grown = new Uint8Array(Math.max(needed + SECTOR_BYTES, this.#bytes.length * 2))
    grown.set(this.#bytes.subarray(0, this.#length))
    this.#bytes = grown
    this.#view = new DataView(grown.buffer)
  }

  byte(value: number): void {
    this.#bytes[this.#length++] = value
  }

  /** Writes a varint of 1 to 8 bytes, seven bits each, least significant first. Supports integers up to 2^53. */
  integer(value: number): void {
    const bytes = this.#bytes
    let at = this.#length
    while (value > 0x7fff_ffff) {
      bytes[at++] = (value % 128) | 0x80
      value = Math.floor(value / 128)
    }
    while (value > 0x7f) {
      bytes[at++] = (value & 0x7f) | 0x80
      value >>>= 7
    }
    bytes[at++] = value
    this.#length = at
  }

  data(data: Uint8Array): void {
    this.#bytes.set(data, this.#length)
    this.#length += data.length
  }

  /** Pads with zeros to a sector boundary, and returns the end offset. */
  pad(): number {
    const end = Math.ceil(this.#length / SECTOR_BYTES) * SECTOR_BYTES
    this.reserve(end - this.#length)
    this.#bytes.fill(0, this.#length, end)
    return end
  }
}
