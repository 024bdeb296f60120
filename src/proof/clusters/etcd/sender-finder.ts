const HEADER = /\r\nx-server-from: *([0-9a-f]+) *\r\n/i
/**
 * How many bytes at the end of a chunk are kept, so that a header split across two chunks is still found. It exceeds
 * the length of the sender header and its value.
 */
const HEADER_BYTES_MAX = 64

/**
 * Identifies the etcd member that opened a peer connection. All members dial the same address, but every Raft
 * request names its sender in a header. A connection may start with probes or version requests, which do not.
 *
 * ```ts
 * const finder = new SenderFinder()
 * finder.look(chunk) // undefined, or '8e9e05c52164694d'
 * ```
 */
export class SenderFinder {
  #found: string | undefined
  #rest = ''

  /** Returns the member id in hexadecimal, or undefined until the header has been seen. */
  look(chunk: Buffer): string | undefined {
    if (this.#found !== undefined) return this.#found
    const text = this.#rest + chunk.toString('latin1')
    this.#found = HEADER.exec(text)?.[1]
    this.#rest = this.#found === undefined ? text.slice(-HEADER_BYTES_MAX) : ''
    return this.#found
  }
}
