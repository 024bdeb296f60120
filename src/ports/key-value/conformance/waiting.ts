import { text, utf8 } from '../../../foundation/bytes.ts'
import type { KeyValueStore, WatchOptions } from '../key-value-store.ts'
import { prefixRange } from '../prefix-range.ts'
import type { Change, Watch } from '../watch.ts'
import type { ConformanceContext } from './conformance-case.ts'

/** How long a conformance case waits for an expected result before it fails. */
const WAIT_TIMEOUT_MS = 20_000
const POLL_MS = 20
const RETRY_TTL_FACTOR = 4

/**
 * Awaits the promise, and throws on timeout. It sleeps on the context's clock meanwhile, so that virtual time advances.
 */
export async function within<Value>(
  { clock }: ConformanceContext,
  what: string,
  promise: Promise<Value>,
): Promise<Value> {
  const untilMs = clock.nowMs() + WAIT_TIMEOUT_MS
  const settled = promise.then(
    () => true,
    () => true,
  )
  for (;;) {
    if (await Promise.race([settled, clock.sleep(POLL_MS)])) return promise
    if (clock.nowMs() > untilMs) throw new Error(`expected within ${WAIT_TIMEOUT_MS} ms: ${what}`)
  }
}

/** Polls until the condition holds, and throws on timeout. */
export async function eventually(
  { clock }: ConformanceContext,
  what: string,
  condition: () => Promise<boolean>,
): Promise<void> {
  const untilMs = clock.nowMs() + WAIT_TIMEOUT_MS
  while (!(await condition())) {
    if (clock.nowMs() > untilMs) throw new Error(`expected within ${WAIT_TIMEOUT_MS} ms: ${what}`)
    await clock.sleep(POLL_MS)
  }
}

/**
 * A value or lease counts as expired too early if less than this fraction of its time to live has passed. The 2% margin
 * allows for drift between the test's clock and the store's.
 */
const TTL_FRACTION_MIN = 0.98

/** A value or lease expired early. Machine load cannot cause that, so the case is not retried. */
class TooEarly extends Error {}

export function expectLived(what: string, livedMs: number, ttlMs: number): void {
  if (livedMs < ttlMs * TTL_FRACTION_MIN)
    throw new TooEarly(`${what} must live at least ${ttlMs} ms; it lived ${livedMs} ms`)
}

/**
 * Wraps a test case so that, if it fails, it is retried once with a longer time to live (TTL). On a busy machine, a
 * short TTL can expire before the case has renewed its lease or read its value. A faulty engine fails both attempts.
 */
export const retryWithLongerTtl =
  (ttlMs: number, run: (context: ConformanceContext, ttlMs: number) => Promise<void>) =>
  async (context: ConformanceContext): Promise<void> => {
    try {
      await run(context, ttlMs)
    } catch (error) {
      if (error instanceof TooEarly) throw error
      await run({ ...context, prefix: `${context.prefix}again/` }, ttlMs * RETRY_TTL_FACTOR)
    }
  }

/** Watches the case's keys, or those that start with `name`, and returns the changes one at a time. */
export class Watcher {
  readonly watch: Watch
  readonly #context: ConformanceContext
  readonly #changes: AsyncIterator<Change>

  constructor(context: ConformanceContext, store: KeyValueStore, options: WatchOptions = {}, name = '') {
    this.#context = context
    this.watch = store.watch(prefixRange(utf8(context.prefix + name)), options)
    this.#changes = this.watch[Symbol.asyncIterator]()
  }

  /** Creates a watcher, and waits until it is guaranteed to see every later write. */
  static async ready(...given: ConstructorParameters<typeof Watcher>): Promise<Watcher> {
    const watcher = new Watcher(...given)
    await within(given[0], 'the watch becomes ready', watcher.watch.ready)
    return watcher
  }

  async take(count: number): Promise<Change[]> {
    const taken: Change[] = []
    while (taken.length < count) {
      const change = await this.next()
      if (change === undefined) throw new Error(`the watch ended after ${taken.length} of ${count} changes`)
      taken.push(change)
    }
    return taken
  }

  /** Returns the next change, or undefined if the watch has ended. */
  async next(): Promise<Change | undefined> {
    const { done, value } = await within(this.#context, 'another change in a watch', this.#changes.next())
    return done === true ? undefined : value
  }
}

/** Formats each change as `put name = value` or `delete name`, without the case's key prefix. */
export const describeChanges = ({ prefix }: ConformanceContext, changes: readonly Change[]): string[] =>
  changes.map((change) => {
    const name = text(change.key).slice(prefix.length)
    return change.kind === 'put' ? `put ${name} = ${text(change.value)}` : `delete ${name}`
  })
