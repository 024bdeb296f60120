import { DureError } from '../../../foundation/errors.ts'
import type { Cursor } from '../cursor.ts'
import type { KeyRange, WatchOptions } from '../key-value-store.ts'
import type { Change, Watch } from '../watch.ts'
import type { ChangePosition, ReferenceModel } from './reference-model.ts'

/** A watch on the reference model. It reads the next change after its position, or waits until there is one. */
export class ReferenceWatch implements Watch {
  readonly ready: Promise<Cursor>
  readonly #model: ReferenceModel
  readonly #range: KeyRange
  #position: ChangePosition | undefined
  /** Set once the watch has ended. If `error` is defined, the watch's iterator throws it. */
  #end: { readonly error: unknown } | undefined
  readonly #signal: AbortSignal | undefined
  readonly #stopListening: () => void
  #wake: () => void = () => {}

  constructor(model: ReferenceModel, range: KeyRange, { from, signal }: WatchOptions) {
    this.#model = model
    this.#range = range
    this.#signal = signal
    this.#stopListening = model.listen(() => this.#wake())
    this.ready = this.#begin(from)
    this.ready.catch((error) => this.end(error))
    if (signal?.aborted) this.#aborted()
    else signal?.addEventListener('abort', this.#aborted, { once: true })
  }

  get cursor(): Cursor | undefined {
    return this.#position && this.#model.cursor(this.#position)
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Change, void, undefined> {
    try {
      // Ignore a rejection of `ready` here. The same error has ended the watch, and the loop below throws it.
      await this.ready.catch(() => undefined)
      // This runs ahead of `#position`, so that changes outside the range are examined only once.
      let examinedTo = this.#position!
      for (;;) {
        if (this.#end !== undefined) {
          if (this.#end.error !== undefined) throw this.#end.error
          return
        }
        const next = this.#model.next(this.#range, examinedTo)
        if (next === undefined) {
          examinedTo = this.#model.position()
          await new Promise<void>((resolve) => {
            this.#wake = resolve
          })
          continue
        }
        const { position, ...change } = next
        this.#position = position
        examinedTo = position
        yield {
          ...change,
          key: change.key.slice(),
          ...('value' in change && { value: change.value.slice() }),
        }
      }
    } finally {
      this.end(undefined)
    }
  }

  async close(): Promise<void> {
    this.end(undefined)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.end(undefined)
  }

  end(error: unknown): void {
    this.#end ??= { error }
    this.#signal?.removeEventListener('abort', this.#aborted)
    this.#stopListening()
    this.#wake()
  }

  async #begin(from: Cursor | undefined): Promise<Cursor> {
    await undefined
    if (this.#end?.error !== undefined) throw this.#end.error
    this.#position = from === undefined ? this.#model.position() : this.#model.positionOf(from)
    // Look for the next change right away, so that a cursor that is too old fails with `compacted` now and not later.
    this.#model.next(this.#range, this.#position)
    return this.#model.cursor(this.#position)
  }

  readonly #aborted = (): void =>
    this.end(new DureError('aborted', 'the watch was aborted by its signal', { cause: this.#signal?.reason }))
}
