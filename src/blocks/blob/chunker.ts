import { described, describedType } from '../../foundation/text/described.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { HEADER_BYTES } from './blob-rows.ts'
import type { BlobSource } from './blob-types.ts'
import { wholeSource } from './whole-source.ts'

/** Copies a source into rows with room for a header. Every row but the last has `chunkBytes` bytes of content. */
export class Chunker {
  readonly chunkBytes: number
  readonly #rows: AsyncGenerator<Uint8Array, Uint8Array>
  readonly #spare: Uint8Array[] = []
  #first: Promise<IteratorResult<Uint8Array, Uint8Array>> | undefined
  #isClosed = false

  constructor(source: BlobSource, chunkBytes: number) {
    if (
      typeof source !== 'object' ||
      source === null ||
      !(Symbol.asyncIterator in source || Symbol.iterator in source)
    )
      refuseArgument(
        `the source is ${describedType(source)}`,
        'pass a Uint8Array, a stream, or an iterable of Uint8Array',
      )
    this.chunkBytes = chunkBytes
    this.#rows = this.#split(source instanceof Uint8Array ? [new Uint8Array(source)] : wholeSource(source))
    // Reading starts at once, because a Node stream that fails without a reader ends the process.
    this.#first = this.#rows.next()
    // The caller of `next` receives the error.
    this.#first.catch(() => undefined)
  }

  /** Returns the next row. The last comes with `done`, and may have no content. */
  next(): Promise<IteratorResult<Uint8Array, Uint8Array>> {
    const next = this.#first ?? this.#rows.next()
    this.#first = undefined
    return next
  }

  /** Reuses the memory of a stored row. Allocating each row causes frequent full garbage collections. */
  recycle(row: Uint8Array): void {
    this.#spare.push(row)
  }

  /** Closes the source once its pending read has ended. */
  close(): void {
    this.#isClosed = true
    // The source is still open only if the put has failed, and that error is the one to report.
    this.#rows.return(new Uint8Array()).catch(() => undefined)
  }

  async *#split(pieces: Iterable<unknown> | AsyncIterable<unknown>): AsyncGenerator<Uint8Array, Uint8Array> {
    let row: Uint8Array = new Uint8Array(HEADER_BYTES + this.chunkBytes)
    let filled = HEADER_BYTES
    for await (const piece of pieces) {
      if (this.#isClosed) break
      if (!(piece instanceof Uint8Array))
        refuseArgument(
          `the source yielded ${described(piece)}`,
          'yield Uint8Array, and set no encoding on a stream',
        )
      for (let at = 0; at < piece.length;) {
        const part = piece.subarray(at, at + row.length - filled)
        row.set(part, filled)
        at += part.length
        filled += part.length
        if (filled < row.length) break
        yield row
        row = this.#spare.pop() ?? new Uint8Array(row.length)
        filled = HEADER_BYTES
      }
    }
    return row.slice(0, filled)
  }
}
