import type { CallOptions, Operation } from '../../ports/key-value/key-value-store.ts'
import type { BlockContext } from '../core/block-context.ts'
import { combineInCallOrder, inCallOrder } from '../core/call-order.ts'
import { deleteClaim, deleteEntry } from './cache-rows.ts'

/** The operations of a `set` or a `delete`. The first one writes the row of the value. */
type Write = readonly Operation[]

/** Keeps the order of one client's writes to a cache. Keys and tags are in their stored form. */
export class CacheWrites {
  readonly #context: BlockContext
  readonly #name: string
  readonly #pendingSets = new Set<{ readonly key: string; readonly tags: readonly string[] }>()

  constructor(context: BlockContext, name: string) {
    this.#context = context
    this.#name = name
  }

  async set(key: string, tags: readonly string[], puts: Promise<Write>, call: CallOptions): Promise<void> {
    const pending = { key, tags }
    this.#pendingSets.add(pending)
    await this.#write(key, puts, call).finally(() => this.#pendingSets.delete(pending))
  }

  /** Returns whether there was a value. */
  delete(key: string, call: CallOptions): Promise<boolean> {
    return this.#write(key, deleteEntry(this.#name, key), call)
  }

  /** Runs an invalidation after the earlier sets that have one of `tags`, or after all if `tags` is undefined. */
  async afterSets<Result>(
    tags: ReadonlySet<string> | undefined,
    options: CallOptions,
    invalidate: (options: CallOptions) => Promise<Result>,
  ): Promise<Result> {
    const subjects = new Set<string>()
    for (const pending of this.#pendingSets)
      if (tags === undefined || pending.tags.some((tag) => tags.has(tag)))
        subjects.add(this.#subjectOf(pending.key))
    if (subjects.size === 0) return invalidate(options)
    const waits = [...subjects].map((subject) =>
      inCallOrder(this.#context, { subject, request: undefined, options }, (_, left) => left),
    )
    return invalidate((await Promise.all(waits))[0]!)
  }

  /** Sends only the last of the waiting writes. Returns whether the key had a value before this write. */
  #write(key: string, request: Write | Promise<Write>, given: CallOptions): Promise<boolean> {
    const write = { subject: this.#subjectOf(key), kind: 'write', request, options: given }
    return combineInCallOrder<Write, boolean>(this.#context, write, async ([...calls], options) => {
      const operations = [...calls.at(-1)!.request, deleteClaim(this.#name, key)]
      const result = await this.#context.store.commit({ operations }, options)
      let exists = result.committed && result.existed[0]!
      for (const call of calls) {
        call.resolve(exists)
        exists = call.request[0]!.kind === 'put'
      }
    })
  }

  #subjectOf(key: string): string {
    return `the key ${JSON.stringify(key)} of the cache ${this.#name}`
  }
}
