import type { Response } from '../wire/envelope/envelope.ts'

/**
 * Timeout of a call's first attempt, after which the client tries another node. The timeout doubles with each attempt
 * that gets no response.
 */
export const ATTEMPT_MS_MAX = 1_000

/** The time of a response of this size is mostly its transfer. */
const LARGE_PAGE_BYTES = 128 << 10
/** How many large pages may be ahead of a response on its connection. */
const QUEUED_PAGES = 4
const SLOW_PATH_MS = 30_000

/**
 * Extends the first attempts of a client's calls after a large page has arrived slowly. On a slow path, a retry only sends
 * the page again, and the copies make all other calls time out too, including the keep-alives.
 */
export class AttemptTimeout {
  #slowMs = 0
  #untilMs = Number.NEGATIVE_INFINITY

  firstMs(nowMs: number): number {
    return nowMs < this.#untilMs ? this.#slowMs : ATTEMPT_MS_MAX
  }

  pageArrived(response: Extract<Response, { status: 'rows' }>, sentAtMs: number, nowMs: number): void {
    const neededMs = QUEUED_PAGES * (nowMs - sentAtMs)
    if (neededMs <= ATTEMPT_MS_MAX) return
    if (response.rows.reduce((sum, { value }) => sum + value.length, 0) < LARGE_PAGE_BYTES) return
    this.#slowMs = neededMs
    this.#untilMs = nowMs + SLOW_PATH_MS
  }
}
