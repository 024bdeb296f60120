const HEADER = /\r\nx-server-from: *([0-9a-f]+) *\r\n/i
/**
 * An upper bound on the length of the `x-server-from` header line. This many bytes are kept from the end of each chunk,
 * so that a header split across two chunks is still found.
 */
const HEADER_BYTES_MAX = 64

/**
 * Identifies the etcd member that opened a peer connection. All members dial the same address, but every Raft
 * request names its sender in a header. A connection may start with probes or version requests, which lack the header.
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
