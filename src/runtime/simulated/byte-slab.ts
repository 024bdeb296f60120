const SLAB_BYTES = 64 << 10
/**
 * Byte arrays larger than this get their own allocation instead of a part of a slab, so that little space is wasted.
 */
const SHARED_BYTES_MAX = SLAB_BYTES / 8

/**
 * Allocates copies of small byte strings from shared slabs, because separate allocations would cost more than the
 * bytes. Space is never reused; a slab is garbage-collected once none of its copies is referenced.
 */
export class ByteSlab {
  #slab: Uint8Array<ArrayBuffer> | undefined
  #buffer: ArrayBuffer | undefined
  #end = 0

  copy(bytes: Uint8Array): Uint8Array {
    const length = bytes.length
    if (length > SHARED_BYTES_MAX) return bytes.slice()
    if (this.#slab === undefined || this.#end + length > SLAB_BYTES) {
      this.#buffer = new ArrayBuffer(SLAB_BYTES)
      this.#slab = new Uint8Array(this.#buffer)
      this.#end = 0
    }
    const start = this.#end
    this.#slab.set(bytes, start)
    this.#end = start + length
    return new Uint8Array(this.#buffer!, start, length)
  }
}
