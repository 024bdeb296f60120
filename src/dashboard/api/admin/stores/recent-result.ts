import { setTimeout as delay } from 'node:timers/promises'
import { messageOf } from '../../../../foundation/error-details.ts'

/** How long a request waits for a read. */
const WAIT_MS = 500
/** Viewers share a result for this long. */
const FRESH_MS = 2_000
/** An older result is not shown as the present. It is longer than the timeout of a read plus the page's polling interval. */
const AGE_MS_MAX = 25_000

export type Outcome<Value> =
  | { readonly value: Value; readonly error?: undefined }
  | { readonly value?: undefined; readonly error: string }

/** Repeats a read on demand, one at a time. A read that hangs does not hold up the caller, who gets the previous result. */
export class RecentResult<Value> {
  readonly #read: () => Promise<Value>
  #last: { readonly outcome: Outcome<Value>; readonly endMs: number; readonly tookMs: number } | undefined
  /** Set during a read. It resolves once callers should no longer wait for that read. */
  #waiting: Promise<unknown> | undefined

  constructor(read: () => Promise<Value>) {
    this.#read = read
  }

  /** Resolves to undefined while there is no recent result. */
  async get(): Promise<Outcome<Value> | undefined> {
    if (this.#waiting === undefined && this.#ageMs() > FRESH_MS) {
      const wasSlow = (this.#last?.tookMs ?? 0) > WAIT_MS
      this.#waiting = Promise.race([this.#refresh(), delay(wasSlow ? 0 : WAIT_MS, undefined, { ref: false })])
    }
    await this.#waiting
    return this.#ageMs() > AGE_MS_MAX ? undefined : this.#last!.outcome
  }

  #ageMs(): number {
    return this.#last === undefined ? Number.POSITIVE_INFINITY : performance.now() - this.#last.endMs
  }

  async #refresh(): Promise<void> {
    const startMs = performance.now()
    const outcome = await this.#read().then(
      (value) => ({ value }),
      (error: unknown) => ({ error: messageOf(error) }),
    )
    const endMs = performance.now()
    this.#last = { outcome, endMs, tookMs: endMs - startMs }
    this.#waiting = undefined
  }
}
