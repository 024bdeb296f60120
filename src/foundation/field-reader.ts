/** The wire types of protobuf. */
export const VARINT = 0
const FIXED_64 = 1
export const BYTES = 2
const FIXED_32 = 5

const TWO_TO_32 = 2 ** 32

/**
 * Iterates over the fields of one protobuf message. Fields that the caller does not read are skipped, as the format
 * requires.
 *
 * ```ts
 * const reader = new FieldReader(message)
 * while (reader.next()) if (reader.field === 3) revision = reader.number
 * ```
 */
export class FieldReader {
  readonly #message: Uint8Array
  #offset = 0
  #low = 0
  #high = 0
  #bytes: Uint8Array | undefined
  field = 0

  constructor(message: Uint8Array) {
    this.#message = message
  }

  /** Advances to the next field. Returns false at the end. */
  next(): boolean {
    if (this.#offset === this.#message.length) return false
    this.#readVarint()
    const tag = this.#low
    this.field = tag >>> 3
    this.#bytes = undefined
    const wireType = tag & 7
    if (wireType === VARINT) this.#readVarint()
    else if (wireType === BYTES) {
      this.#readVarint()
      this.#bytes = this.#take(this.number)
    } else if (wireType === FIXED_64) {
      this.#low = this.#readFixed32()
      this.#high = this.#readFixed32()
    } else if (wireType === FIXED_32) {
      this.#low = this.#readFixed32()
      this.#high = 0
    } else throw new Error(`a protobuf field of wire type ${wireType}, which is not supported`)
    return true
  }

  /** The field as bytes: a view of the message. */
  get bytes(): Uint8Array {
    if (this.#bytes === undefined) throw new Error(`protobuf field ${this.field} is a number, not bytes`)
    return this.#bytes
  }

  get text(): string {
    return Buffer.from(this.bytes).toString('utf8')
  }

  /** The field as a number; exact up to 2^53. */
  get number(): number {
    return this.#high * TWO_TO_32 + this.#low
  }

  /** The current field's 64 bits in hexadecimal, for IDs that do not fit in a number. */
  get hex(): string {
    return this.#high.toString(16).padStart(8, '0') + this.#low.toString(16).padStart(8, '0')
  }

  /** All 64 bits as a signed integer. */
  get long(): bigint {
    return BigInt.asIntN(64, (BigInt(this.#high) << 32n) | BigInt(this.#low))
  }

  get double(): number {
    const bits = new DataView(new ArrayBuffer(8))
    bits.setUint32(0, this.#high)
    bits.setUint32(4, this.#low)
    return bits.getFloat64(0)
  }

  get isTrue(): boolean {
    return this.#low !== 0
  }

  #take(length: number): Uint8Array {
    if (this.#offset + length > this.#message.length)
      throw new Error('a protobuf field extends beyond the end of its message')
    return this.#message.subarray(this.#offset, (this.#offset += length))
  }

  #readFixed32(): number {
    const [a, b, c, d] = this.#take(4)
    return (a! | (b! << 8) | (c! << 16) | (d! << 24)) >>> 0
  }

  /** Reads a varint into two 32-bit halves, because IDs use all 64 bits and would not fit in one number. */
  #readVarint(): void {
    let low = 0
    let high = 0
    for (let shift = 0; ; shift += 7) {
      const byte = this.#message[this.#offset++]
      if (byte === undefined) throw new Error('a protobuf message ends in the middle of a number')
      const bits = byte & 0x7f
      if (shift < 28) low |= bits << shift
      else if (shift === 28) {
        low |= bits << 28
        high = bits >>> 4
      } else if (shift < 64) high |= bits << (shift - 32)
      else throw new Error('a protobuf number has more than 64 bits')
      if (byte < 0x80) break
    }
    this.#low = low >>> 0
    this.#high = high >>> 0
  }
}
