import { text } from '../../../foundation/bytes.ts'
import { DureError } from '../../../foundation/errors.ts'
import { withResolvers } from '../../../foundation/with-resolvers.ts'
import type { Cursor } from '../../../ports/key-value/cursor.ts'
import type { KeyRange } from '../../../ports/key-value/key-value-store.ts'
import type { BlockContext } from '../block-context.ts'

export interface Listener extends Disposable {
  /** Every change is heard once this has resolved. */
  readonly from: Promise<Cursor>
  /** Resolves when the row has changed, or after `waitMs`. Rejects when the watch fails. */
  waitForChange(waitMs: number): Promise<void>
}

interface Watching {
  readonly from: Promise<Cursor>
  readonly ending: AbortController
  /** By the key of their row. */
  readonly waiting: Map<string, Set<{ resolve(): void; reject(error: unknown): void }>>
}

/** One watch of a range for many callers, each of which waits for one row. It runs while a caller listens. */
export class SharedWatch {
  readonly #context: BlockContext
  readonly #range: KeyRange
  #watching: Watching | undefined

  constructor(context: BlockContext, range: KeyRange) {
    this.#context = context
    this.#range = range
  }

  listen(key: Uint8Array): Listener {
    const watching = (this.#watching ??= this.#begin())
    const { waiting, from } = watching
    const name = text(key)
    const change = withResolvers<void>()
    // The caller may leave without waiting for it.
    change.promise.catch(() => undefined)
    const ofRow = waiting.get(name) ?? new Set()
    waiting.set(name, ofRow.add(change))
    let timer: { cancel(): void } | undefined
    return {
      from,
      waitForChange: (waitMs) => {
        timer = this.#context.runtime.timer(waitMs, () => change.resolve())
        return change.promise
      },
      [Symbol.dispose]: () => {
        timer?.cancel()
        ofRow.delete(change)
        if (ofRow.size === 0) waiting.delete(name)
        if (waiting.size === 0) this.#end(watching)
      },
    }
  }

  #begin(): Watching {
    const watching = { from: this.#context.store.cursor(), ending: new AbortController(), waiting: new Map() }
    void this.#run(watching)
    return watching
  }

  async #run(watching: Watching): Promise<void> {
    const { from, ending, waiting } = watching
    const all = () => [...waiting.values()].flatMap((ofRow) => [...ofRow])
    try {
      const changes = this.#context.store.watch(this.#range, { from: await from, signal: ending.signal })
      for await (const { key } of changes) for (const each of waiting.get(text(key)) ?? []) each.resolve()
      for (const each of all()) each.resolve()
    } catch (error) {
      // A watch that fell behind has missed changes: every caller reads its row again.
      const isBehind = error instanceof DureError && error.code === 'compacted'
      for (const each of all()) {
        if (isBehind) each.resolve()
        else each.reject(error)
      }
    }
    this.#end(watching)
  }

  #end(watching: Watching): void {
    watching.ending.abort()
    if (this.#watching === watching) this.#watching = undefined
  }
}
